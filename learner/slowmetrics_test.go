package learner_test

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

// A request for the leader's metrics can hang on an intact network, for example at a load balancer for only gRPC.
func TestJoinWithSlowMetricsOfLeaderPromotesWithoutWarningOfMTU(t *testing.T) {
	for _, voters := range [][]string{{a}, {a, b, c}} {
		for _, fault := range []clustertest.Fault{{At: 1, Hang: true}, {At: 1, Slow: 3 * time.Second}} {
			synctest.Test(t, func(t *testing.T) {
				fake := clustertest.New(voters...)
				fake.FaultAll(clustertest.OpMetrics, fault)
				observe := func(e member.Event) { assert.NotContains(t, e.Text, "MTU") }
				joiner, err := learner.NewJoiner(fake, "d", member.Config{Start: fake.Host(d).Start, Observe: observe})
				require.NoError(t, err)
				_, err = joiner.Join(t.Context(), d)
				assert.NoError(t, err)
			})
		}
	}
}

func TestStepsWithHangingMetricsOfLeaderPromoteSecondVoter(t *testing.T) {
	for _, limit := range []time.Duration{3 * time.Second, time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			fake := clustertest.New(a)
			fake.FaultAll(clustertest.OpMetrics, clustertest.Fault{At: 1, Hang: true})
			joiner, err := learner.NewJoiner(fake, "d", member.Config{Start: fake.Host(d).Start})
			require.NoError(t, err)
			var did member.StepResult
			for i := 0; i < 100 && did.Did != member.DoDone; i++ {
				time.Sleep(max(did.After, time.Second))
				ctx, cancel := context.WithTimeout(t.Context(), limit)
				did, err = joiner.Step(ctx, d, did.Memory)
				cancel()
			}
			assert.Equal(t, member.DoDone, did.Did, "with %s for each Step: %v", limit, err)
		})
	}
}

func TestPromoterWithHangingMetricsOfLeaderPromotesSecondVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clustertest.New(a)
		fake.Restart(fake.AddRaw(cluster.Member{PeerURLs: []string{d}, Learner: true}))
		fake.FaultAll(clustertest.OpMetrics, clustertest.Fault{At: 1, Hang: true})
		promoter, err := learner.NewPromoter(fake, 0, member.Config{})
		require.NoError(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		require.ErrorIs(t, promoter.Run(ctx), context.DeadlineExceeded)
		assert.Len(t, fake.LiveVoters(), 2)
	})
}
