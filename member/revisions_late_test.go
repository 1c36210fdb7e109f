package member_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/pace"
	"github.com/etcdjoin/etcdjoin/internal/tests/wrap"
	"github.com/etcdjoin/etcdjoin/learner"
)

// One status of the learner would show the missing write too, but a read of the cluster does not wait for it.
func TestLearnerWithLateStatusIsNotPromotedIfItAgreesWithVoterThatLacksWrite(t *testing.T) {
	for name, tc := range map[string]struct {
		size    int64
		hashing bool
		copied  bool
	}{
		"its revisions equal the leader's":   {size: 1 << 30},
		"its keys equal the leader's":        {size: 1 << 20, hashing: true},
		"its keys equal a follower's":        {size: 10 << 20, hashing: true},
		"it has a copy of the leader's data": {size: 1 << 30, copied: true},
	} {
		for thirds, want := range map[int64]error{replayed + 1: cluster.ErrDiverged, replayed: nil} {
			withRevisionsOf(t, name, []int64{replayed, replayed, thirds, replayed}, func(t *testing.T, ctx context.Context, s *revisionSite) {
				s.fake.SetDatabase(tc.size)
				s.fake.SnapshotJoin(tc.copied)
				var client cluster.Client = lateLearner{s.client}
				if tc.hashing {
					client = wrap.KeyHashes{Cluster: lateLearner{s.client}, Of: func(context.Context, cluster.ID) (cluster.KeyHash, error) {
						return cluster.KeyHash{Sum: 7, Revision: replayed}, nil
					}}
				}
				j, err := learner.NewJoiner(client, "new", s.config)
				require.NoError(t, err)
				_, err = j.Join(ctx, newPeerURL)
				require.ErrorIs(t, err, want)
				assert.Equal(t, want == nil, s.fake.Count(clustertest.OpPromote) == 1)
			})
		}
	}
}

// lateLearner delays each status of a learner.
type lateLearner struct{ *wrap.Revisions }

func (c lateLearner) Status(ctx context.Context, at cluster.Target) (cluster.Status, error) {
	status, err := c.Revisions.Status(ctx, at)
	if status.Learner && !pace.Sleep(ctx, 200*time.Millisecond) {
		return cluster.Status{}, ctx.Err()
	}
	return status, err
}
