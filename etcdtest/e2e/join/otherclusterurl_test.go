package join_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/member"
)

// joinAdvertising joins a member whose client URL leads over a slow link to the URL that target returns.
func joinAdvertising(t *testing.T, c *etcdtest.Cluster, target func(own string) string) (*etcdtest.Server, error) {
	var link *etcdtest.Link
	s := c.NewServer("new", etcdtest.WithClientURLs(func(own string) []string {
		if link == nil {
			link = etcdtest.NewLink(t, target(own))
			link.Delay(150 * time.Millisecond)
		}
		return []string{link.URL()}
	}))
	_, err := kit.JoinLearner(t, kit.Within(t, 2*time.Minute), c, s, func(config *member.Config) { config.ReadWithin = 0 })
	return s, err
}

// A client that follows the member list would send some of its writes to the other cluster.
func TestLearnerThatAdvertisesDistantClusterIsNotPromoted(t *testing.T) {
	level.Need(t, level.Medium)
	t.Parallel()
	c, other := etcdtest.Start(t, 3, kit.LongElectionTimeout), etcdtest.Start(t, 1)
	s, err := joinAdvertising(t, c, func(string) string { return other.Servers()[0].ClientURL })
	require.ErrorIs(t, err, cluster.ErrWrongCluster)
	assert.True(t, kit.MemberOf(t, c, s).IsLearner)

	application := c.ClientAt(c.Endpoints()...)
	require.NoError(t, application.Sync(kit.Within(t, time.Minute)))
	assert.Len(t, application.Endpoints(), 3)
}

func TestLearnerWithDistantClientPortOfItsOwnIsPromoted(t *testing.T) {
	level.Need(t, level.Medium)
	t.Parallel()
	c := etcdtest.Start(t, 3, kit.LongElectionTimeout)
	s, err := joinAdvertising(t, c, func(own string) string { return own })
	require.NoError(t, err)
	assert.False(t, kit.MemberOf(t, c, s).IsLearner)
}
