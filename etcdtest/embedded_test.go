package etcdtest_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/embed"
	"google.golang.org/grpc"

	"github.com/etcdjoin/etcdjoin/etcdtest"
)

// Without the guard of package embedded, this test ends the process. Its interceptor holds a request until the removal,
// and so also shows that a test can still set grpc.UnaryInterceptor.
func TestEmbeddedServerFailsStatusRequestThatCoincidesWithItsRemoval(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	var holds atomic.Bool
	arrived, result := make(chan struct{}), make(chan error, 1)
	released, release := context.WithCancel(ctx)
	defer release()
	hold := func(ctx context.Context, request any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
		if !strings.HasSuffix(info.FullMethod, "/Status") || !holds.Swap(false) {
			return handle(ctx, request)
		}
		close(arrived)
		<-released.Done()
		response, err := handle(ctx, request)
		result <- err
		return response, err
	}
	c := etcdtest.Start(t, 1)
	require.Eventually(t, func() bool { return hasClusterVersion(ctx, c.Servers()[0]) }, longWait, shortWait)
	voter := c.ClientFor(c.Servers()[0])
	s := c.NewServer("learner", etcdtest.WithConfig(func(config *embed.Config) {
		config.GRPCAdditionalServerOptions = []grpc.ServerOption{grpc.UnaryInterceptor(hold)}
	}))
	id := c.AddLearner(s)
	require.NoError(t, s.Start(c.InitialCluster(s)))
	require.NoError(t, s.WaitServing(ctx))

	holds.Store(true)
	go pb.NewMaintenanceClient(c.ClientFor(s).ActiveConnection()).Status(ctx, &pb.StatusRequest{})
	select {
	case <-arrived:
	case <-ctx.Done():
		t.Fatal("the status request has not arrived")
	}
	_, err := voter.MemberRemove(ctx, id)
	require.NoError(t, err)
	_, err = s.WaitLog(ctx, "closing etcd server")
	require.NoError(t, err)
	release()
	require.ErrorContains(t, <-result, "server stopped")
}
