package scenario_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestStepReportsRefusedAddAsWait(t *testing.T) {
	t.Parallel()
	onThreeVoters(t, map[string]error{"unhealthy": rpctypes.ErrUnhealthy, "too many learners": rpctypes.ErrTooManyLearners, "too few started members": rpctypes.ErrMemberNotEnoughStarted},
		func(t *testing.T, fake *clustertest.Cluster, refusal error) {
			fake.FaultNext(clustertest.OpAdd, clustertest.Fault{Before: refusal}, clustertest.Fault{Before: refusal})
			j, err := learner.NewJoiner(fake, "new", member.Config{Start: fake.Start})
			require.NoError(t, err)
			did := map[member.Do]int{}
			for r := (member.StepResult{}); r.Did != member.DoDone; time.Sleep(r.After) {
				r, err = j.Step(t.Context(), d, r.Memory)
				require.NoError(t, err)
				assert.Equal(t, r.Did == member.DoDone, r.After == 0, r.Did)
				did[r.Did]++
			}
			assert.Equal(t, 1, did[member.DoAddLearner])
		})
}

func TestDeadlineDuringHookIsNotReportedAsErrHook(t *testing.T) {
	t.Parallel()
	slow := func(ctx context.Context, _ cluster.Member) error { <-ctx.Done(); return ctx.Err() }
	onThreeVoters(t, map[string]member.Config{"add": {MayAdd: slow}, "promote": {MayPromote: slow}, "remove": {MayRemove: slow}},
		func(t *testing.T, fake *clustertest.Cluster, config member.Config) {
			config.Start = fake.Start
			j, err := learner.NewJoiner(fake, "new", config)
			require.NoError(t, err)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			_, err = j.Replace(ctx, 3, d)
			assert.ErrorIs(t, err, context.DeadlineExceeded)
			assert.NotErrorIs(t, err, member.ErrHook)
		})
}

func TestFailedStartAfterAddRemovesLearnerWithUndoOtherwiseReportsIt(t *testing.T) {
	t.Parallel()
	onThreeVoters(t, map[string]member.OnFailure{"undo": member.Undo, "keep": member.Keep, "default": member.UndoUnstarted},
		func(t *testing.T, fake *clustertest.Cluster, policy member.OnFailure) {
			broken := func(context.Context, member.StartSpec) error { return errors.New("no such unit") }
			j, err := learner.NewJoiner(fake, "new", member.Config{Start: broken, OnFailure: policy})
			require.NoError(t, err)
			_, err = j.Add(t.Context(), d)
			require.NoError(t, err)
			if _, err = j.Join(t.Context(), d); policy == member.Undo {
				assert.Len(t, fake.Members(), 3)
			} else {
				assert.ErrorContains(t, err, "learner slot")
			}
		})
}

func TestMoveLeaderNeedsSecondVoter(t *testing.T) {
	t.Parallel()
	onThreeVoters(t, map[string][]string{"no learner": nil, "one learner": {d}, "two learners": {d, "http://x:2380"}},
		func(t *testing.T, fake *clustertest.Cluster, learners []string) {
			var last member.Kind
			config := member.Config{Observe: func(e member.Event) { last = e.Kind }}
			_, err := member.MoveLeader(t.Context(), fake, 2, config)
			require.NoError(t, err)
			assert.Equal(t, member.Succeeded, last)
			fake.Removed(1)
			fake.Removed(3)
			for _, url := range learners {
				fake.AddRaw(cluster.Member{PeerURLs: []string{url}, Learner: true})
			}
			began := time.Now()
			_, err = member.MoveLeader(t.Context(), fake, 0, config)
			assert.ErrorContains(t, err, "only voter")
			assert.Less(t, time.Since(began), time.Minute)
		})
}
