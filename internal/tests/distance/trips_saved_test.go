package distance_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/tests/wrap"
	"github.com/etcdjoin/etcdjoin/member"
)

// slowList calls during in the middle of the next member list, which takes more than a second.
type slowList struct {
	wrap.Cluster
	during chan func()
}

func (c slowList) List(ctx context.Context, from ...cluster.Target) (cluster.List, error) {
	select {
	case during := <-c.during:
		time.Sleep(600 * ms)
		during()
		time.Sleep(600 * ms)
	default:
	}
	return c.Cluster.List(ctx, from...)
}

func TestVoterThatDiesDuringSlowLastListPreventsPromotion(t *testing.T) {
	withLinks(t, "aabcd", 100*ms, 3, func(t *testing.T, l *links) {
		client := slowList{l, make(chan func(), 1)}
		config := l.config()
		var asked bool
		config.MayPromote = func(context.Context, cluster.Member) error {
			asked = true
			client.during <- func() { l.Kill(3) }
			return nil
		}
		_, err := newJoiner(t, client, config).Join(t.Context(), newPeerURL)
		require.ErrorIs(t, err, member.ErrQuorumAtRisk)
		assert.True(t, asked)
		assert.Zero(t, l.Count(clustertest.OpPromote))
	})
}

func TestStatusOfEachVoterIsRecentAtPromotion(t *testing.T) {
	const trip = 100 * ms
	withLinks(t, "aabcd", trip, 3, func(t *testing.T, l *links) {
		require.NoError(t, join.promote(t, l))
		lastStatus := map[cluster.ID]time.Time{}
		for _, call := range l.Calls() {
			if call.Op == clustertest.OpPromote {
				for voter := cluster.ID(1); voter <= 3; voter++ {
					age := call.When.Sub(lastStatus[voter])
					t.Log("voter", voter, "reported its status", age, "before the promotion")
					assert.Less(t, age, 4*trip)
				}
				return
			}
			if call.Op == clustertest.OpStatus {
				lastStatus[call.At] = call.When
			}
		}
		t.Error("no promotion")
	})
}

// slowVoter makes voter 2 respond one second late, with the member list from the time of the request.
type slowVoter struct {
	wrap.Cluster
	during chan func()
}

func (c slowVoter) List(ctx context.Context, from ...cluster.Target) (cluster.List, error) {
	list, err := c.Cluster.List(ctx, from...)
	if len(from) == 1 && from[0].ID == 2 {
		select {
		case during := <-c.during:
			time.Sleep(500 * ms)
			during()
			time.Sleep(500 * ms)
		default:
		}
	}
	return list, err
}

func TestRemovalNoticesOtherRemovalDuringSlowResponseOfVoter(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, fake *clustertest.Cluster) {
		client := slowVoter{fake, make(chan func(), 1)}
		config := member.Config{MayRemove: func(context.Context, cluster.Member) error {
			client.during <- func() { fake.Removed(2) }
			return nil
		}}
		r, err := member.RemoveStep(t.Context(), client, 3, config, member.Memory{})
		require.NoError(t, err)
		assert.ErrorIs(t, r.Why, member.ErrQuorumAtRisk)
		assert.Zero(t, fake.Count(clustertest.OpRemove))
	})
}

func TestLearnerThatPublishesJustAfterLongCatchUpIsPromotedAtOnce(t *testing.T) {
	withVoters(t, 1, func(t *testing.T, fake *clustertest.Cluster) {
		const caughtUp = 5 * time.Second
		fake.Timing.CatchUp = caughtUp - 60*ms // after the boot and the first contact
		fake.Timing.Publish, fake.Timing.Serve = caughtUp+50*ms, caughtUp+50*ms
		r, err := newJoiner(t, fake, hostConfig(fake)).Join(t.Context(), newPeerURL)
		require.NoError(t, err)
		assert.Less(t, r.Promoted.Sub(r.Started), caughtUp+200*ms)
	})
}
