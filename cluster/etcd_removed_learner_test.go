package cluster_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
)

// delayRequests delays the requests of one type.
func delayRequests[Request any](d time.Duration) grpc.ServerOption {
	return grpc.ChainUnaryInterceptor(func(ctx context.Context, r any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
		if _, ok := r.(Request); ok {
			select {
			case <-ctx.Done():
			case <-time.After(d):
			}
		}
		return next(ctx, r)
	})
}

// A removed embedded learner panics on a status request. Its refusal of the list has replaced its connection.
func TestRemovedLearnerGetsNoStatusRequestHoweverSlowVoterIs(t *testing.T) {
	for name, c := range map[string]struct{ list, status time.Duration }{
		"prompt voter":           {list: 50 * time.Millisecond},
		"slow voter":             {list: 700 * time.Millisecond},
		"election":               {list: 3 * time.Second},
		"status beside the list": {list: 900 * time.Millisecond, status: 800 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			onMemoryNet(t, func(t *testing.T, n *memoryNet) {
				voter := n.voter(t, 1, 2, delayRequests[*pb.MemberListRequest](c.list))
				learner := n.voter(t, 2, 2, asLearnerUntil(neverPromoted), delayRequests[*pb.StatusRequest](c.status))
				e, _ := n.client(t, voter.url, learner.url)
				go func() { _, _ = e.Endpoints(t.Context()) }()
				time.Sleep(10 * time.Millisecond)
				_, _ = e.List(within(t, 2*time.Second), callerEndpoints)
				require.NoError(t, e.Remove(t.Context(), voter.target(), 2))
				for range 2 {
					_, _ = e.Endpoints(t.Context())
					_, _ = e.List(within(t, 2*time.Second), callerEndpoints)
				}
				assert.Len(t, learner.got("status"), 1)
			})
		})
	}
}

func TestSuccessorAtEndpointOfRemovedLearnerResponds(t *testing.T) {
	for _, stopsFirst := range []bool{false, true} {
		onMemoryNet(t, func(t *testing.T, n *memoryNet) {
			voter := n.voter(t, 1, 1)
			removed, next := n.voter(t, 2, 2, asLearnerUntil(neverPromoted)), n.voter(t, 3, 3, asLearnerUntil(neverPromoted))
			e, _ := n.client(t, voter.url, removed.url)
			_, _ = e.Endpoints(t.Context())
			_, err := e.ListAt(t.Context(), removed.target())
			require.Error(t, err)
			if stopsFirst {
				removed.grpc.Stop()
				time.Sleep(time.Second)
			}
			require.NoError(t, e.Remove(t.Context(), voter.target(), 2))
			listener, _ := n.listeners.Load(next.url)
			n.listeners.Store(removed.url, listener)
			removed.grpc.Stop()
			time.Sleep(time.Second)
			endpoints, _ := e.Endpoints(t.Context())
			assert.EqualValues(t, 3, endpoints[1].Status.ID, endpoints[1].Err)
		})
	}
}

// Behind a load balancer, the new connection inherits the ID of the learner, but leads to a voter.
func TestBalancerServesAfterRemovalOfLearnerThatItFirstLedTo(t *testing.T) {
	onMemoryNet(t, func(t *testing.T, n *memoryNet) {
		voter, learner := n.voter(t, 1, 1), n.voter(t, 2, 2, asLearnerUntil(neverPromoted))
		e, _ := n.client(t, learner.url)
		_, _ = e.Endpoints(t.Context())
		listener, _ := n.listeners.Load(voter.url)
		n.listeners.Store(learner.url, listener)
		_, err := e.ListAt(t.Context(), callerEndpoints)
		require.NoError(t, err)
		require.NoError(t, e.Remove(t.Context(), voter.target(), 2))
		_, err = e.ListAt(t.Context(), callerEndpoints)
		require.NoError(t, err)
		endpoints, _ := e.Endpoints(t.Context())
		assert.EqualValues(t, 1, endpoints[0].Status.ID, endpoints[0].Err)
	})
}
