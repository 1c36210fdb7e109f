package member_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestFailedRejoinNamesVoterThatItHasRemoved(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		addStandby(t, fake, "standby", newPeerURL)
		fake.Kill(3)
		fake.Wipe(3)
		_, err := joinerAt(t, fake, "m3", peerURL(3), func(c *member.Config) { c.Rejoin, c.Slot = true, member.SlotFail }).Join(ctx, peerURL(3))
		require.ErrorIs(t, err, member.ErrSlotTaken)
		assert.ErrorContains(t, err, ". Voter 3 stays removed. Next: ")
		assert.False(t, isListed(fake, 3))
	})
}

func TestErrorReportsRemovalOnlyIfItsRequestMayHaveTakenEffect(t *testing.T) {
	for want, refusal := range map[string]error{"Voter 3 may have been removed": rpctypes.ErrTimeout, "Cluster not changed": rpctypes.ErrPermissionDenied} {
		withVoters(t, 3, func(t *testing.T, _ context.Context, fake *clustertest.Cluster) {
			fake.Deny(clustertest.OpRemove, refusal)
			assert.ErrorContains(t, member.Remove(timeLimit(t, 20*time.Second), fake, 3, member.Config{}), want)
		})
	}
}
