package member_test

import (
	"context"
	"log/slog"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin"
	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestEachMethodOfZeroJoinerNamesConstructors(t *testing.T) {
	for _, joiner := range []any{learner.LearnerJoiner{}, &member.VotingJoiner{}, &member.Engine{}} {
		value := reflect.ValueOf(joiner)
		arguments := map[reflect.Kind]any{reflect.Interface: t.Context(), reflect.String: newPeerURL, reflect.Uint64: cluster.ID(1), reflect.Struct: member.Memory{}}
		for i := range value.NumMethod() {
			method := value.Method(i)
			var in []reflect.Value
			for parameter := range method.Type().Ins() {
				in = append(in, reflect.ValueOf(arguments[parameter.Kind()]))
			}
			out := method.Call(in)
			err, _ := out[len(out)-1].Interface().(error)
			assert.ErrorAs(t, err, new(*member.InputError))
			assert.ErrorContains(t, err, "learner.NewJoiner", "%T.%s", joiner, value.Type().Method(i).Name)
		}
	}
}

func TestJoinWithoutStartNamesCallsThatLeaveStartToCaller(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		for _, limit := range []time.Duration{10 * time.Second, time.Hour} {
			_, err := etcdjoin.Join(timeLimit(t, limit), fake, joinerName, newPeerURL, member.Config{})
			assert.Contains(t, hintOf(t, err), "learner.Add and then learner.Promote")
		}
		spec, err := learner.Add(ctx, fake, joinerName, newPeerURL, member.Config{})
		require.NoError(t, err)
		require.NoError(t, fake.Start(ctx, spec))
		_, err = learner.Promote(ctx, fake, spec.MemberID, member.Config{})
		require.NoError(t, err)
	})
}

func TestErrorRepeatsKnownBugsOnlyAfterUnexplainedExit(t *testing.T) {
	for output, repeats := range map[string]bool{"": false, "no space left on device": false, "panic: unexpected": true} {
		withVoters(t, 3, func(t *testing.T, _ context.Context, fake *clustertest.Cluster) {
			fake.SetVersion(0, "3.5.21")
			if output == "" { // the add times out
				fake.Kill(3)
			}
			var log strings.Builder
			err := joinWithin(t, fake, time.Minute, startFailsWith(&cluster.ExitError{Code: 2, Output: output}),
				func(c *member.Config) { c.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
			var failed *member.JoinError
			require.ErrorAs(t, err, &failed)
			assert.Equal(t, repeats, strings.Contains(err.Error(), "stale-reads"), err)
			assert.Regexp(t, "stale-reads", failed.Warnings)
			assert.Regexp(t, "level=WARN.*stale-reads.*latest patch release", log.String())
		})
	}
}

func TestBootOfHealthyFollowerLogsUnprovenRoleAtInfo(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		fake.SetVersion(0, "3.5.21")
		var log strings.Builder
		events := eventTexts{}
		result, err := etcdjoin.Join(ctx, fake, "m2", peerURL(2), member.Config{Logger: slog.New(slog.NewTextHandler(&log, nil)), Observe: events.observe})
		require.NoError(t, err)
		assert.True(t, result.Unproven)
		assert.Contains(t, events.warnings(), "a voter in raft")
		assert.Regexp(t, "level=INFO.*a voter in raft", log.String())
		assert.NotContains(t, log.String(), "level=WARN")
	})
}

func TestCallThatUnstartedLearnerBlocksAdvisesAbort(t *testing.T) {
	mistyped := cluster.Member{PeerURLs: []string{peerURL(44)}, Learner: true}
	withVoters(t, 3, func(t *testing.T, _ context.Context, fake *clustertest.Cluster) {
		fake.AddRaw(mistyped)
		assert.Contains(t, hintOf(t, replaceThirdInPlace(timeLimit(t, time.Minute), t, fake)), "call Abort")
	})
	synctest.Test(t, func(t *testing.T) {
		onLoopback := clustertest.New("http://127.0.0.1:2380")
		onLoopback.AddRaw(mistyped)
		_, err := etcdjoin.Join(timeLimit(t, time.Minute), onLoopback, joinerName, "http://127.0.0.2:2380", member.Config{})
		assert.Contains(t, hintOf(t, err), "call Abort")
	})
}
