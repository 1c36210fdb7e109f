package distance_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/pace"
	"github.com/etcdjoin/etcdjoin/member"
)

const (
	callerOnLeader  layout = "babcd"
	callerOnNewHost layout = "aabcd"
)

// slowStatus delays some status responses by 200 ms. The argument n counts the requests to a member from 1.
type slowStatus struct {
	*links
	isSlow func(id cluster.ID, n int) bool
	sent   map[cluster.ID]int
}

func (l slowStatus) Status(ctx context.Context, at cluster.Target) (cluster.Status, error) {
	l.mu.Lock()
	l.sent[at.ID]++
	isSlow := l.isSlow(at.ID, l.sent[at.ID])
	l.mu.Unlock()
	if isSlow && !pace.Sleep(ctx, 200*ms) {
		return cluster.Status{}, ctx.Err()
	}
	return l.links.Status(ctx, at)
}

func TestSlowResponsesOfCloseClusterKeepLimitAt250ms(t *testing.T) {
	for name, isSlow := range map[string]func(id cluster.ID, n int) bool{
		"leader":                func(id cluster.ID, _ int) bool { return id == 1 },
		"follower":              func(id cluster.ID, _ int) bool { return id == 3 },
		"learner":               func(id cluster.ID, _ int) bool { return id == 4 },
		"learner and one voter": func(id cluster.ID, _ int) bool { return id >= 3 },
		"each handshake":        func(_ cluster.ID, n int) bool { return n == 1 },
		"all but one response":  func(_ cluster.ID, n int) bool { return n != 2 },
	} {
		t.Run(name, func(t *testing.T) {
			withLinks(t, callerOnLeader, near, 3, func(t *testing.T, l *links) {
				l.startLearner(t)
				l.disk, l.writes = 300*ms, true
				client := slowStatus{l, isSlow, map[cluster.ID]int{}}
				step, err := newJoiner(t, client, l.config()).Step(t.Context(), newPeerURL, member.Memory{})
				require.NoError(t, err)
				var tooSlow *cluster.SlowError
				require.ErrorAs(t, step.Why, &tooSlow)
				assert.Equal(t, 250*ms, tooSlow.Within)
			})
		})
	}
}

func TestLimitHasFiveRoundTripsOrTwoForCloseLearner(t *testing.T) {
	for sites, want := range map[layout]time.Duration{callerOnLeader: 750 * ms, callerOnNewHost: 450 * ms} {
		withLinks(t, sites, 100*ms, 3, func(t *testing.T, l *links) {
			l.disk, l.writes = 600*ms, true
			var tooSlow *cluster.SlowError
			require.ErrorAs(t, join.promote(t, l), &tooSlow)
			assert.Equal(t, want, tooSlow.Within, sites)
		})
	}
}

func TestReadWithinThatIsSetIgnoresDistance(t *testing.T) {
	withLinks(t, callerOnLeader, 60*ms, 3, func(t *testing.T, l *links) {
		var tooSlow *cluster.SlowError
		require.ErrorAs(t, join.promote(t, l, func(c *member.Config) { c.ReadWithin = 250 * ms }), &tooSlow)
		assert.Equal(t, 250*ms, tooSlow.Within)
	})
}

func TestRoundTripBeyond300msIsRefusedWithHintOnDistance(t *testing.T) {
	withLinks(t, callerOnLeader, 360*ms, 3, func(t *testing.T, l *links) {
		require.ErrorIs(t, join.promote(t, l), member.ErrTooSlow)
		assert.Regexp(t, distanceHint, firstSlowWait(t, l))
	})
}

// At 350 ms, the first member list of the leader takes as long as that of a follower at 300 ms.
func TestPlanOfDistantClusterSucceedsOnNewConnectionsWithoutWarning(t *testing.T) {
	withLinks(t, callerOnNewHost, 350*ms, 2, func(t *testing.T, l *links) {
		plan, err := newJoiner(t, l, l.config()).Plan(t.Context(), newPeerURL)
		require.NoError(t, err)
		assert.Empty(t, plan.Warnings)
	})
}
