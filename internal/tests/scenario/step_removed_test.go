package scenario_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestStepsWithoutMemoryEndOnDataOfRemovedMember(t *testing.T) {
	const url = "http://c:2380"
	for name, tc := range map[string]struct {
		step   func(*learner.LearnerJoiner, context.Context, string, member.Memory) (member.StepResult, error)
		rejoin bool
		want   error
	}{
		"Step":             {(*learner.LearnerJoiner).Step, false, member.ErrRemoved},
		"Step with Rejoin": {(*learner.LearnerJoiner).Step, true, nil},
		"AbortStep":        {(*learner.LearnerJoiner).AbortStep, false, nil},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := clustertest.New("http://a:2380", "http://b:2380", url)
			c.Kill(3)
			c.Removed(3)
			j, err := learner.NewJoiner(c, "m3", member.Config{Start: c.Start, DataDir: c.Host(url), Rejoin: tc.rejoin})
			require.NoError(t, err)
			var step member.StepResult
			for n := 0; err == nil && step.Did != member.DoDone; n++ {
				require.Less(t, n, 30, "%s: %s", name, step.Text)
				step, err = tc.step(j, t.Context(), url, member.Memory{})
				time.Sleep(step.After)
			}
			require.ErrorIs(t, err, tc.want, name)
		})
	}
}
