package cluster_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// respondsLate holds all responses until shortly after the first request's time limit, as a server that is starting does.
func respondsLate() grpc.ServerOption {
	ready := time.Now().Add(2500 * time.Millisecond)
	return grpc.ChainUnaryInterceptor(func(ctx context.Context, r any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
		time.Sleep(time.Until(ready))
		return next(ctx, r)
	})
}

func inOtherCluster(ctx context.Context, r any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	response, err := next(ctx, r)
	response.(interface{ GetHeader() *pb.ResponseHeader }).GetHeader().ClusterId++
	return response, err
}

func TestLookDoesNotAdviseToUpdateLoadBalancerThatRespondsLate(t *testing.T) {
	onMemoryNet(t, func(t *testing.T, n *memoryNet) {
		const balancer = "http://balancer.test:2379"
		listener, _ := n.listeners.Load(n.voter(t, 1, 1, respondsLate()).url)
		n.listeners.Store(balancer, listener)
		e, _ := n.client(t, balancer)
		s, err := cluster.Look(t.Context(), e)
		require.NoError(t, err)
		assert.Empty(t, s.Unused)
	})
}

func TestLookRefusesEndpointsOfTwoClustersThatRespondLate(t *testing.T) {
	onMemoryNet(t, func(t *testing.T, n *memoryNet) {
		first, other := n.voter(t, 1, 1, respondsLate()), n.voter(t, 2, 2, respondsLate(), grpc.ChainUnaryInterceptor(inOtherCluster))
		e, _ := n.client(t, first.url, other.url)
		_, err := cluster.Look(t.Context(), e)
		assert.ErrorIs(t, err, cluster.ErrWrongCluster)
	})
}
