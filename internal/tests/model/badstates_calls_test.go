package model

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// A guardedChange is a request or hook that a badState forbids, with the calls that lead to it.
type guardedChange struct {
	op     clustertest.Op
	within time.Duration // the time in which the calls make the change if it is allowed
	calls  map[string]siteCall
}

type siteCall func(context.Context, *faultySite) error

var promotion = guardedChange{clustertest.OpPromote, 6 * time.Second, map[string]siteCall{
	"Promote": func(ctx context.Context, s *faultySite) error {
		_, err := learner.Promote(ctx, s.client, newID, s.config)
		return err
	},
	"PromoteStep": func(ctx context.Context, s *faultySite) error {
		return stepEachSecond(func(m member.Memory) (member.StepResult, error) {
			return learner.PromoteStep(ctx, s.client, newID, s.config, m)
		})
	},
}}

func removalOf(id cluster.ID) guardedChange {
	return guardedChange{clustertest.OpRemove, 6 * time.Second, map[string]siteCall{
		"Remove": func(ctx context.Context, s *faultySite) error { return member.Remove(ctx, s.client, id, s.config) },
		"RemoveStep": func(ctx context.Context, s *faultySite) error {
			return stepEachSecond(func(m member.Memory) (member.StepResult, error) {
				return member.RemoveStep(ctx, s.client, id, s.config, m)
			})
		},
	}}
}

// Replace and Restart have no Steps.
var (
	removalBeforeAdd = guardedChange{clustertest.OpRemove, 6 * time.Second, map[string]siteCall{"Replace": replaceThirdVoterBy("m3")}}
	removalAfterAdd  = guardedChange{clustertest.OpRemove, 6 * time.Second, map[string]siteCall{"Replace": replaceThirdVoterBy("new")}}
	stopForRestart   = guardedChange{clustertest.OpStop, 6 * time.Second, map[string]siteCall{
		"Restart": func(ctx context.Context, s *faultySite) error {
			_, err := s.joiner("m3", "http://c:2380").Restart(ctx, "http://c:2380")
			return err
		},
	}}
)

var removalOfDeadVoter = guardedChange{clustertest.OpRemove, 45 * time.Second, map[string]siteCall{
	"Replace": replaceThirdVoterBy("new"),
	"Join": func(ctx context.Context, s *faultySite) error {
		s.config.SameName = member.ReplaceIfDead
		_, err := s.joiner("m3", newURL).Join(ctx, newURL)
		return err
	},
	"Step": func(ctx context.Context, s *faultySite) error {
		s.config.SameName = member.ReplaceIfDead
		joiner := s.joiner("m3", newURL)
		return stepEachSecond(func(m member.Memory) (member.StepResult, error) { return joiner.Step(ctx, newURL, m) })
	},
}}

func replaceThirdVoterBy(name string) siteCall {
	return func(ctx context.Context, s *faultySite) error {
		_, err := s.joiner(name, newURL).Replace(ctx, 3, newURL)
		return err
	}
}

func stepEachSecond(step func(member.Memory) (member.StepResult, error)) error {
	return stepUntilDone(func(m member.Memory) (member.StepResult, error) {
		did, err := step(m)
		did.After = time.Second
		return did, err
	})
}

// Otherwise the table of bad states would pass without any check.
func TestGuardedChangeIsMadeInTimeIfStateAllowsIt(t *testing.T) {
	level.Need(t, level.Medium)
	healthy := func(*faultySite) {}
	for _, state := range []badState{
		{change: promotion, cause: (*faultySite).runLearner},
		{change: removalOf(3), cause: healthy},
		{change: removalBeforeAdd, cause: healthy},
		{change: stopForRestart, cause: healthy},
		{change: removalOfDeadVoter, cause: func(s *faultySite) { s.fake.Kill(3) }},
	} {
		for name, call := range state.change.calls {
			assert.True(t, state.play(t, call, requestFault{op: clustertest.OpList, nth: 1, kind: isSlow}).changed, name)
		}
	}
}
