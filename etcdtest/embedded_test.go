package etcdtest_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/server/v3/embed"
	"google.golang.org/grpc"

	"github.com/etcdjoin/etcdjoin/etcdtest"
)

// Without the guard of package embedded, this test ends the process. Its interceptors hold the requests until the removal,
// and so also show that a test can still set grpc.UnaryInterceptor and grpc.StreamInterceptor.
func TestEmbeddedServerFailsRequestsThatCoincideWithItsRemoval(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	const requests = 4
	var holds atomic.Bool
	arrived, results := make(chan struct{}, requests), make(chan error, requests)
	released, release := context.WithCancel(ctx)
	defer release()
	hold := func(handle func() error) error {
		if !holds.Load() {
			return handle()
		}
		arrived <- struct{}{}
		<-released.Done()
		err := handle()
		results <- err
		return err
	}
	unary := func(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (response any, err error) {
		err = hold(func() error {
			response, err = handle(context.WithoutCancel(ctx), request)
			return err
		})
		return response, err
	}
	stream := func(service any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handle grpc.StreamHandler) error {
		return hold(func() error { return handle(service, stream) })
	}
	c := etcdtest.Start(t, 1)
	require.Eventually(t, func() bool { return hasClusterVersion(ctx, c.Servers()[0]) }, longWait, shortWait)
	voter := c.ClientFor(c.Servers()[0])
	s := c.NewServer("joiner", etcdtest.WithConfig(func(config *embed.Config) {
		config.GRPCAdditionalServerOptions = []grpc.ServerOption{grpc.UnaryInterceptor(unary), grpc.StreamInterceptor(stream)}
	}))
	id := c.AddLearner(s)
	require.NoError(t, s.Start(c.InitialCluster(s)))
	require.NoError(t, s.WaitServing(ctx))

	holds.Store(true)
	conn := c.ClientFor(s).ActiveConnection()
	maintenance := pb.NewMaintenanceClient(conn)
	go maintenance.Status(ctx, &pb.StatusRequest{})
	go maintenance.HashKV(ctx, &pb.HashKVRequest{})
	go maintenance.Snapshot(ctx, &pb.SnapshotRequest{})
	go pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte("etcdtest/started"), Serializable: true})
	for range requests {
		select {
		case <-arrived:
		case <-ctx.Done():
			t.Fatal("a request has not arrived")
		}
	}
	holds.Store(false)
	_, err := voter.MemberRemove(ctx, id)
	require.NoError(t, err)
	_, err = s.WaitLog(ctx, "closing etcd server")
	require.NoError(t, err)
	release()
	// A learner can stop before it has applied its removal. etcd itself then rejects HashKV.
	byEtcd := 0
	for range requests {
		err := <-results
		if errors.Is(err, rpctypes.ErrGRPCNotSupportedForLearner) {
			byEtcd++
			continue
		}
		require.ErrorContains(t, err, "server stopped")
	}
	require.LessOrEqual(t, byEtcd, 1)
}
