package member_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/learner"
)

const uncomparedKeys = "has the voters' keys"

// withLargeDatabaseAndOnlyGRPC runs a subtest on a database that is too large for a hash.
func withLargeDatabaseAndOnlyGRPC(t *testing.T, name string, revisions []int64, test func(*testing.T, context.Context, *revisionSite)) {
	withRevisionsOf(t, name, revisions, func(t *testing.T, ctx context.Context, s *revisionSite) {
		s.fake.SetDatabase(65 << 20)
		serveOnlyGRPC(s.fake)
		test(t, ctx, s)
	})
}

func TestPromotionDoesNotAwaitClientPortAfterSnapshotIfClientPortsServeOnlyGRPC(t *testing.T) {
	withLargeDatabaseAndOnlyGRPC(t, "", []int64{replayed, replayed, replayed, replayed}, func(t *testing.T, ctx context.Context, s *revisionSite) {
		s.runLearner(ctx)
		s.fake.Silent(4, true)
		_, err := learner.Promote(ctx, s.client, 4, s.config)
		require.NoError(t, err)
		assert.NotContains(t, fmt.Sprint(s.events), decide.ErrUncompared.Error())
		assert.NotContains(t, s.events.warnings(), uncomparedKeys)
	})
}

func TestLearnerThatLacksRevisionsIsNotPromotedIfClientPortsServeOnlyGRPC(t *testing.T) {
	for name, tc := range map[string]struct {
		leaders int64
		copied  bool
	}{
		"it has replayed the log":              {replayed, false},
		"it has copied a leader that lacks it": {replayed - 1, true},
	} {
		withLargeDatabaseAndOnlyGRPC(t, name, []int64{tc.leaders, replayed, replayed, replayed - 1}, func(t *testing.T, ctx context.Context, s *revisionSite) {
			s.runLearner(ctx)
			s.fake.Silent(4, tc.copied)
			_, err := learner.Promote(ctx, s.client, 4, s.config)
			require.ErrorIs(t, err, cluster.ErrDiverged)
			assert.Zero(t, s.fake.Count(clustertest.OpPromote))
		})
	}
}

func TestUnreachableClientPortIsNotTakenForSnapshotIfClientPortsServeOnlyGRPC(t *testing.T) {
	withLargeDatabaseAndOnlyGRPC(t, "", []int64{replayed, replayed, replayed, replayed}, func(t *testing.T, ctx context.Context, s *revisionSite) {
		s.runLearner(ctx)
		s.fake.SetClientURLs(4, "http://192.0.2.99:2379")
		s.fake.Route("http://192.0.2.99:2379", 99)
		_, err := learner.Promote(ctx, s.client, 4, s.config)
		require.NoError(t, err)
		assert.Contains(t, s.events.warnings(), uncomparedKeys)
	})
}
