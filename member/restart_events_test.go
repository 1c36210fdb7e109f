package member_test

import (
	"context"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// No voter runs, so only the data has the former name.
func TestStartOfStoppedVoterWarnsOnlyIfItChangesName(t *testing.T) {
	for call, start := range map[string]func(*learner.LearnerJoiner, context.Context, string) (member.Result, error){
		"Join": (*learner.LearnerJoiner).Join, "Restart": (*learner.LearnerJoiner).Restart,
	} {
		for name, warns := range map[string]bool{"m1": false, "n1": true} {
			withRollout(t, call+" as "+name, 1, func(t *testing.T, r *rollout) {
				host, events := r.HostOf(1), eventTexts{}
				r.Kill(1)
				j, err := learner.NewJoiner(r.Cluster, name, member.Config{Start: host.Start, Stop: host.Stop, DataDir: host, Observe: events.observe})
				require.NoError(t, err)
				_, err = start(j, t.Context(), r.urls[0])
				require.NoError(t, err)
				assert.Equal(t, warns, strings.Contains(events.warnings(), "renames it"), events.warnings())
				assert.Equal(t, warns, strings.Contains(events.warnings(), `call Join with the name "m1"`))
			})
		}
	}
}

// dataWithFormerName is data whose member list lacks the last rename of its member.
type dataWithFormerName struct{ member.DataDir }

func (d dataWithFormerName) Inspect(ctx context.Context) (cluster.DataInfo, error) {
	info, err := d.DataDir.Inspect(ctx)
	info.Members = []cluster.Member{{ID: info.MemberID, Name: "former"}}
	return info, err
}

func TestStartUnderListedNameGivesNoWarningIfDataHasFormerName(t *testing.T) {
	withRollout(t, "", 3, func(t *testing.T, r *rollout) {
		r.Kill(3)
		time.Sleep(time.Minute)
		events := eventTexts{}
		r.change = func(_ cluster.ID, c *member.Config) {
			c.DataDir, c.Observe = dataWithFormerName{c.DataDir}, events.observe
		}
		require.NoError(t, r.restart(t.Context(), 3))
		assert.NotContains(t, events.warnings(), "renames it")
	})
}

func TestWaitForLockReadsAsWaitAndOnlyItsErrorAsRisk(t *testing.T) {
	withRollout(t, "", 3, func(t *testing.T, r *rollout) {
		events := eventTexts{}
		r.change = func(_ cluster.ID, c *member.Config) { c.Observe = events.observe }
		require.NoError(t, r.LockRemovals(t.Context(), cluster.Target{}, time.Hour))
		err := r.restart(t.Context(), 2)
		require.ErrorIs(t, err, member.ErrQuorumAtRisk)
		assert.ErrorContains(t, err, "quorum at risk: the lock for removals is taken")
		require.NotEmpty(t, events[member.Waiting])
		for _, text := range events[member.Waiting] {
			assert.Regexp(t, "^waiting for its turn: ", text)
		}
	})
}

func TestRestartReportsRunningEtcdIfStopHookHasNoEffect(t *testing.T) {
	withRollout(t, "", 3, func(t *testing.T, r *rollout) {
		r.change = func(_ cluster.ID, c *member.Config) { c.Stop = func(context.Context) error { return nil } }
		var failed, decoded *member.JoinError
		require.ErrorAs(t, r.restart(t.Context(), 2), &failed)
		assert.ErrorContains(t, failed, "etcd was not restarted, but may stop later")
		assert.NotEqual(t, member.StepCheck, failed.Step, "the stop may still take effect")
		text, err := json.Marshal(failed)
		require.NoError(t, err)
		require.NoError(t, json.Unmarshal(text, &decoded))
		assert.Equal(t, failed.Error(), decoded.Error())
	})
}

func TestRestartReportsThatEtcdMayBeDownIfStopHookHangs(t *testing.T) {
	withRollout(t, "", 3, func(t *testing.T, r *rollout) {
		r.change = func(id cluster.ID, c *member.Config) {
			c.Stop = func(ctx context.Context) error { r.Kill(id); <-ctx.Done(); return ctx.Err() }
		}
		assert.ErrorContains(t, r.restart(t.Context(), 2), "etcd may be down")
	})
}
