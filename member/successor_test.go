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
	"github.com/etcdjoin/etcdjoin/member"
)

// withRevisions reports a fixed revision for each member. While clients write, their applied indexes differ.
type withRevisions struct {
	*clustertest.Cluster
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
				time.Sleep(time.Minute)
				fake.Kill(3)
				fake.Restart(3)
				time.Sleep(time.Minute)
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
