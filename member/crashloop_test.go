package member_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/member"
)

// The voter is cut off and has another data directory, so it first looks like one run of a crash loop.
func TestRejoinNamesPeerPortThatKeepsResponding(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		fake.CutPeer(2)
		fake.Silent(2, true)
		began := time.Now()
		_, err := joinerAt(t, fake, "m2", newPeerURL, func(c *member.Config) { c.Rejoin = true }).Join(ctx, peerURL(2))
		require.ErrorContains(t, err, "it may be alive: a server responds on its peer port")
		assert.False(t, member.Retryable(err))
		assert.Greater(t, time.Since(began), cluster.DeadAfter)
		assert.Len(t, fake.Members(), 3)
	})
}
