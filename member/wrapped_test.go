package member_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/carry"
	"github.com/etcdjoin/etcdjoin/member"
)

// wrapDataDir hides all methods of Config.DataDir but two. It reports inner as the wrapped data directory.
func wrapDataDir(inner func(member.DataDir) any) func(*member.Config) {
	return func(c *member.Config) {
		origin := carry.Origin{Dir: inner(c.DataDir)}
		c.DataDir = amendedData{c.DataDir, func(_ context.Context, data *cluster.DataInfo) { carry.Set(data, origin) }}
	}
}

var (
	behindWrapper  = wrapDataDir(func(dir member.DataDir) any { return dir })
	withTwoMethods = wrapDataDir(func(member.DataDir) any { return nil })
)

func TestReplaceRefusesNewerDataBehindWrapperBeforeAnyChange(t *testing.T) {
	inEachStateOfThirdVoter(t, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		_, err := joinerAt(t, fake, "m3", peerURL(3), rejoinWithNewerData(fake), behindWrapper).Replace(ctx, 3, peerURL(3))
		require.ErrorIs(t, err, member.ErrForeignData)
		assert.ErrorContains(t, err, "ArchiveNewerData")
		assert.Empty(t, fake.Writes())
	})
}

func TestRejoinKeepsNewerDataOfRemovedMemberBehindWrapper(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		require.NoError(t, member.Remove(ctx, fake, 3, member.Config{}))
		_, err := joinerAt(t, fake, "m3", peerURL(3), rejoinWithNewerData(fake), behindWrapper).Join(ctx, peerURL(3))
		require.ErrorIs(t, err, member.ErrForeignData)
		assert.ErrorContains(t, err, "ArchiveNewerData")
		assert.Zero(t, fake.Count(clustertest.OpArchive))
	})
}

func TestReplaceOfCurrentDataWarnsOfMissingIndexOnlyIfNoDataDirReportsIt(t *testing.T) {
	embed := func(c *member.Config) { c.DataDir = struct{ member.DataDir }{c.DataDir} }
	for name, tc := range map[string]struct {
		change func(*member.Config)
		warns  bool
	}{
		"wrapped":     {embed, false},
		"two methods": {withTwoMethods, true},
	} {
		withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
			events := eventTexts{}
			rejoin := func(c *member.Config) { c.Rejoin, c.Observe = true, events.observe }
			_, err := joinerAt(t, fake, "m3", peerURL(3), rejoin, tc.change).Replace(ctx, 3, peerURL(3))
			require.NoError(t, err, name)
			assert.Equal(t, 1, fake.Count(clustertest.OpArchive), name)
			if tc.warns {
				assert.Contains(t, events.warnings(), "does not report its raft index")
			} else {
				assert.NotContains(t, events.warnings(), "does not report its raft index")
			}
		})
	}
}
