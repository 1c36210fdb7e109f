package member_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/tests/wrap"
	"github.com/etcdjoin/etcdjoin/member"
)

// withRevisions reports a fixed revision for each member. While clients write, their applied indexes differ.
type withRevisions struct {
	wrap.Cluster
	of            map[cluster.ID]int64
	clientsWrite  *atomic.Bool
	leaderIsAhead bool
}

func (c withRevisions) Status(ctx context.Context, at cluster.Target) (cluster.Status, error) {
	status, err := c.Cluster.Status(ctx, at)
	status.Revision = c.of[status.ID]
	if c.clientsWrite.Load() {
		status.Applied -= uint64(status.ID)
	}
	if c.leaderIsAhead && status.ID == 1 {
		status.Applied++
	}
	return status, err
}

// Voter 1 leads. Voter 3 has the youngest process, so voter 2 is the usual successor.
func TestSuccessorOfLeaderHasItsRevisions(t *testing.T) {
	for name, tc := range map[string]struct {
		revisions     map[cluster.ID]int64
		writesBegin   bool // after the warning
		leaderIsAhead bool
		want          cluster.ID
	}{
		"all are equal":                        {map[cluster.ID]int64{1: 100, 2: 100, 3: 100}, false, false, 2},
		"the older voter lacks a write":        {map[cluster.ID]int64{1: 100, 2: 99, 3: 100}, false, false, 3},
		"a later read cannot compare them":     {map[cluster.ID]int64{1: 100, 2: 99, 3: 100}, true, false, 3},
		"only the followers are comparable":    {map[cluster.ID]int64{1: 101, 2: 99, 3: 100}, false, true, 3},
		"the leader and its copy lack a write": {map[cluster.ID]int64{1: 99, 2: 100, 3: 99}, false, false, 2},
	} {
		t.Run(name, func(t *testing.T) {
			withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
				makeThirdVoterYoungest(fake)
				client := withRevisions{fake, tc.revisions, new(atomic.Bool), tc.leaderIsAhead}
				confirmSlowly := func(context.Context, cluster.Member) error {
					client.clientsWrite.Store(tc.writesBegin)
					time.Sleep(time.Second)
					return nil
				}
				require.NoError(t, member.Remove(ctx, client, 1, member.Config{MayRemove: confirmSlowly}))
				assert.Equal(t, tc.want, fake.Leader())
			})
		})
	}
}

// position is the applied index and the revision of a voter, relative to a common start.
type position struct{ applied, revision int }

// atPositions reports a position for each of three voters.
type atPositions struct {
	wrap.Cluster
	of [3]position
}

func (c atPositions) Status(ctx context.Context, at cluster.Target) (cluster.Status, error) {
	status, err := c.Cluster.Status(ctx, at)
	if err == nil {
		status.Applied += uint64(c.of[status.ID-1].applied)
		status.Revision = int64(100 + c.of[status.ID-1].revision)
	}
	return status, err
}

// Voter 2 is the usual successor of voter 1. A voter has surplus revisions if it has applied entries twice after a crash.
func TestSuccessorIsPassedOverOnlyIfItLacksMoreRevisionsThanItsLagExplains(t *testing.T) {
	for name, tc := range map[string]struct {
		positions [3]position
		want      cluster.ID
	}{
		"it only lags":                             {[3]position{{5, 5}, {2, 2}, {3, 3}}, 2},
		"it lacks one revision of both others":     {[3]position{{5, 5}, {2, 1}, {3, 3}}, 3},
		"it lacks two revisions of the leader":     {[3]position{{5, 5}, {4, 2}, {1, 1}}, 3},
		"the leader reports a revision early":      {[3]position{{5, 6}, {2, 2}, {7, 7}}, 2},
		"the other follower has surplus revisions": {[3]position{{1, 1}, {0, 0}, {0, 5}}, 2},
		"the leader has surplus revisions":         {[3]position{{0, 5}, {0, 0}, {0, 0}}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
				makeThirdVoterYoungest(fake)
				config := member.Config{AcceptHazards: []string{lastCopy}}
				require.NoError(t, member.Remove(ctx, atPositions{fake, tc.positions}, 1, config))
				assert.Equal(t, tc.want, fake.Leader())
			})
		})
	}
}

func makeThirdVoterYoungest(fake *clustertest.Cluster) {
	time.Sleep(time.Minute)
	fake.Kill(3)
	fake.Restart(3)
	time.Sleep(time.Minute)
}
