package model

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// removalsOfFirstVoter are the entry points that remove member 1 of threeVoters.
var removalsOfFirstVoter = map[string]entryPoint{
	"Remove": func(ctx context.Context, c program) error { return member.Remove(ctx, c.client, 1, c.config) },
	"Leave":  func(ctx context.Context, c program) error { return member.Leave(ctx, c.client, 1, c.config) },
	"RemoveStep": func(ctx context.Context, c program) error {
		return stepUntilDone(func(m member.Memory) (member.StepResult, error) {
			return member.RemoveStep(ctx, c.client, 1, c.config, m)
		})
	},
	"Replace": func(ctx context.Context, c program) error {
		_, err := c.joiner.Replace(ctx, 1, newURL)
		return err
	},
	"Abort": asFirstVoter(func(ctx context.Context, j *learner.LearnerJoiner, url string) error { return j.Abort(ctx, url) }),
	"AbortStep": asFirstVoter(func(ctx context.Context, j *learner.LearnerJoiner, url string) error {
		return stepUntilDone(func(m member.Memory) (member.StepResult, error) { return j.AbortStep(ctx, url, m) })
	}),
}

func asFirstVoter(abort func(context.Context, *learner.LearnerJoiner, string) error) entryPoint {
	return func(ctx context.Context, c program) error {
		joiner, err := learner.NewJoiner(c.client, "m1", member.Config{AlsoVoter: true})
		if err != nil {
			return err
		}
		return abort(ctx, joiner, "http://a:2380")
	}
}

// The leadership returns if its successor is leaving too.
func TestRemovalOfLeaderTransfersOnceAndAtMostThreeTimesIfLeadershipReturns(t *testing.T) {
	for name, remove := range removalsOfFirstVoter {
		for returns, transfers := range map[bool]int{false: 1, true: 3} {
			t.Run(name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := threeVoters()
					time.Sleep(10 * time.Second)
					if returns {
						c.FaultAll(clustertest.OpMoveLeader, clustertest.Fault{OnDone: func() { c.SetLeader(1) }})
					}
					ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
					defer cancel()
					require.NoError(t, remove(ctx, newProgram(t, c, member.Config{Start: c.Start})))
					assert.Equal(t, transfers, c.Count(clustertest.OpMoveLeader))
					for _, m := range c.Members() {
						assert.NotEqual(t, cluster.ID(1), m.ID)
					}
				})
			})
		}
	}
}
