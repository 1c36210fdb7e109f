package member_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/pace"
	"github.com/etcdjoin/etcdjoin/member"
)

// replaceBesideDownVoter replaces old while voter 2 is down, and returns the duration of the call.
// The context of faults ends with that call.
func replaceBesideDownVoter(
	t *testing.T, fake *clustertest.Cluster, old cluster.ID, faults func(context.Context),
) (member.Replacement, time.Duration, error) {
	time.Sleep(14 * time.Second)
	fake.Kill(2)
	time.Sleep(6 * time.Second)
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
	defer cancel()
	running.Go(func() { faults(ctx) })
	began := time.Now()
	r, err := joinerAt(t, fake, joinerName, newPeerURL, func(c *member.Config) { c.StallTimeout = 0 }).Replace(ctx, old, newPeerURL)
	return r, time.Since(began), err
}

// rollingRestart starts voter 2 after turn, and then stops voter 3 for the given seconds.
func rollingRestart(fake *clustertest.Cluster, turn time.Duration, down int) func(context.Context) {
	return func(ctx context.Context) {
		time.Sleep(turn)
		fake.Restart(2)
		time.Sleep(50 * time.Millisecond)
		faultCycle{id: 3, fault: crashFault, down: down, times: 1}.run(ctx, fake)
	}
}

// Another voter blocks the add for most of the 30 seconds. The old voter is then down for 15 seconds.
func TestReplaceDuringRollingRestartAddsFirst(t *testing.T) {
	for _, turn := range []time.Duration{20 * time.Second, 29 * time.Second} {
		withVoters(t, 3, func(t *testing.T, _ context.Context, fake *clustertest.Cluster) {
			r, _, err := replaceBesideDownVoter(t, fake, 3, rollingRestart(fake, turn, 15))
			require.NoError(t, err)
			assert.Equal(t, member.AddFirst, r.Order, "the old voter stops after %s", turn)
		})
	}
}

func TestReplaceRemovesVoterFirstIfItStaysDownAfterRollingRestart(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, _ context.Context, fake *clustertest.Cluster) {
		r, took, err := replaceBesideDownVoter(t, fake, 3, rollingRestart(fake, 25*time.Second, 900))
		require.NoError(t, err)
		assert.Equal(t, member.RemoveFirst, r.Order)
		assert.Less(t, took, 70*time.Second)
	})
}

func TestReplaceOfDeadVoterWaitsOnlyOnceWithoutMetrics(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, _ context.Context, fake *clustertest.Cluster) {
		serveOnlyGRPC(fake)
		_, took, err := replaceBesideDownVoter(t, fake, 2, func(context.Context) {})
		require.NoError(t, err)
		assert.Less(t, took, 40*time.Second)
	})
}

// Each return of the old voter must not start the wait again.
func TestReplaceOfVoterInCrashLoopIsRefusedSoonBesideDeadVoter(t *testing.T) {
	withVoters(t, 5, func(t *testing.T, _ context.Context, fake *clustertest.Cluster) {
		fake.SetVersion(0, "3.5.16") // an add needs all voters
		_, took, err := replaceBesideDownVoter(t, fake, 5, func(ctx context.Context) {
			pace.Sleep(ctx, 500*time.Millisecond)
			faultCycle{id: 5, fault: crashFault, down: 5, up: 10}.run(ctx, fake)
		})
		require.ErrorIs(t, err, member.ErrQuorumAtRisk)
		assert.Less(t, took, time.Minute)
	})
}
