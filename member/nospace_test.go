package member_test

import (
	"context"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestRemovalOfSecondVoterDuringNOSPACEIsFollowedByEntry(t *testing.T) {
	for name, remove := range removals {
		t.Run(name, func(t *testing.T) {
			withVoters(t, 2, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
				fake.SetAlarm(1, "NOSPACE")
				require.NoError(t, remove(ctx, fake, 2, member.Config{Stop: fake.Host(peerURL(2)).Stop}))
				later := fake.Calls()[firstApplied(fake, clustertest.OpRemove):]
				assert.True(t, slices.ContainsFunc(later, func(c clustertest.Call) bool { return c.Op == clustertest.OpBarrier && c.At == 1 }))
			})
		})
	}
}
