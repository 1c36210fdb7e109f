package member_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/tests/wrap"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// An authCluster is a cluster whose members report auth revisions, and the joiner of its next member.
type authCluster struct {
	fake   *clustertest.Cluster
	client *wrap.AuthRevisions
	joiner *learner.LearnerJoiner
	events eventTexts
}

// withAuthCluster runs a subtest in virtual time. The first revision is the leader's, and the last is the new member's.
func withAuthCluster(t *testing.T, name string, revisions []uint64, test func(*testing.T, context.Context, authCluster)) {
	t.Run(name, func(t *testing.T) {
		withVoters(t, cluster.ID(len(revisions)-1), func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
			client, events := &wrap.AuthRevisions{Cluster: fake, Of: func(id cluster.ID) uint64 { return revisions[id-1] }}, eventTexts{}
			joiner, err := learner.NewJoiner(client, joinerName, member.Config{Start: fake.Start, Observe: events.observe})
			require.NoError(t, err)
			test(t, ctx, authCluster{fake, client, joiner, events})
		})
	})
}

func TestLearnerWithOtherAuthRevisionIsNotPromoted(t *testing.T) {
	for name, revisions := range map[string][]uint64{
		"lower":                    {8, 7},
		"higher":                   {7, 8},
		"no users":                 {8, 8, 8, 1},
		"a follower is unreadable": {8, 0, 8, 7},
	} {
		withAuthCluster(t, name, revisions, func(t *testing.T, ctx context.Context, s authCluster) {
			_, err := s.joiner.Join(ctx, newPeerURL)
			require.ErrorIs(t, err, cluster.ErrDiverged)
			assert.ErrorContains(t, err, "have applied different changes of users or roles")
			assert.False(t, member.Retryable(err))
			assert.Zero(t, s.fake.Count(clustertest.OpPromote))
		})
	}
}

func TestAuthRevisionIsComparedIfLearnerPublishesLate(t *testing.T) {
	withAuthCluster(t, "by 3 s", []uint64{8, 8, 8, 7}, func(t *testing.T, ctx context.Context, s authCluster) {
		s.fake.Timing.Publish = 3 * time.Second
		_, err := s.joiner.Join(ctx, newPeerURL)
		require.ErrorIs(t, err, cluster.ErrDiverged)
	})
}

func TestAuthRevisionIsComparedIfFirstRequestForItTimesOut(t *testing.T) {
	withAuthCluster(t, "the learner's port opens after 3 s", []uint64{8, 8, 8, 7}, func(t *testing.T, ctx context.Context, s authCluster) {
		of, opens := s.client.Of, time.Now().Add(3*time.Second)
		s.client.Of = func(id cluster.ID) uint64 {
			if id == 4 && time.Now().Before(opens) {
				time.Sleep(2100 * time.Millisecond)
				return 0
			}
			return of(id)
		}
		_, err := s.joiner.Join(ctx, newPeerURL)
		require.ErrorIs(t, err, cluster.ErrDiverged)
	})
}

func TestUnconfirmedAuthRevisionDelaysPromotionWhileItDiffers(t *testing.T) {
	revisions := []uint64{8, 7}
	withAuthCluster(t, "reads through the leader fail", revisions, func(t *testing.T, ctx context.Context, s authCluster) {
		s.fake.FaultAll(clustertest.OpRead, clustertest.Fault{At: 1, Before: errors.New("connection refused")})
		_, err := s.joiner.Join(timeLimit(t, 20*time.Second), newPeerURL)
		require.ErrorContains(t, err, "another auth revision")
		assert.Zero(t, s.fake.Count(clustertest.OpPromote))

		revisions[1] = 8
		_, err = s.joiner.Join(ctx, newPeerURL)
		require.NoError(t, err)
	})
}

func TestJoinWarnsIfAuthRevisionsAreUnreadable(t *testing.T) {
	withAuthCluster(t, "the learner's", []uint64{8, 8, 8, 0}, func(t *testing.T, ctx context.Context, s authCluster) {
		_, err := s.joiner.Join(ctx, newPeerURL)
		require.NoError(t, err)
		assert.Contains(t, s.events.warnings(), "cannot check that learner 4 has the voters' users")
	})
	withAuthCluster(t, "the voters'", []uint64{0, 0, 0, 8}, func(t *testing.T, ctx context.Context, s authCluster) {
		_, err := s.joiner.Join(ctx, newPeerURL)
		require.NoError(t, err)
		assert.Contains(t, s.events.warnings(), "403 Forbidden")
	})
}

func TestJoinSucceedsWithWarningWhileUsersKeepChanging(t *testing.T) {
	withAuthCluster(t, "each member lags by 10 ms", make([]uint64, 4), func(t *testing.T, ctx context.Context, s authCluster) {
		began := time.Now()
		s.client.Of = func(id cluster.ID) uint64 { return 1000 + uint64(time.Since(began).Milliseconds()) - 10*uint64(id) }
		_, err := s.joiner.Join(ctx, newPeerURL)
		require.NoError(t, err)
		assert.Contains(t, s.events.warnings(), "keep changing")
		assert.NotContains(t, s.events.warnings(), "auth revisions")
	})
}

func TestSkippedChangeIsFoundBetweenFurtherChangesOfUsers(t *testing.T) {
	for skipped, want := range []error{nil, cluster.ErrDiverged} {
		withAuthCluster(t, fmt.Sprint(skipped, " skipped"), make([]uint64, 2), func(t *testing.T, ctx context.Context, s authCluster) {
			began := time.Now()
			s.client.Of = func(id cluster.ID) uint64 {
				return 8 + uint64(time.Since(began)/(100*time.Millisecond)) - uint64(id-1)*uint64(skipped)
			}
			_, err := s.joiner.Join(ctx, newPeerURL)
			require.ErrorIs(t, err, want)
			assert.NotContains(t, s.events.warnings(), "users")
		})
	}
}

func TestVoterWithOtherAuthRevisionCanBeReplaced(t *testing.T) {
	for name, tc := range map[string]struct {
		revisions []uint64
		old       cluster.ID
		warns     bool
		err       error
	}{
		"a follower":                {revisions: []uint64{8, 8, 7, 8}, old: 3},
		"the leader":                {revisions: []uint64{7, 8, 8, 8}, old: 1},
		"the first of two":          {revisions: []uint64{8, 7, 7, 8}, old: 3, warns: true},
		"the leader is unreadable":  {revisions: []uint64{0, 7, 7, 8}, old: 3, warns: true},
		"the new member repeats it": {revisions: []uint64{8, 8, 7, 7}, old: 3, err: cluster.ErrDiverged},
	} {
		withAuthCluster(t, name, tc.revisions, func(t *testing.T, ctx context.Context, s authCluster) {
			_, err := s.joiner.Replace(ctx, tc.old, newPeerURL)
			require.ErrorIs(t, err, tc.err)
			assert.Equal(t, tc.warns, strings.Contains(s.events.warnings(), "auth revisions"), s.events.warnings())
		})
	}
}
