package cluster_test

import (
	"context"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// clientWithDialer returns a client that opens all its connections with dial.
func clientWithDialer(t *testing.T, dial func(context.Context, string) (net.Conn, error), endpoints ...string) *cluster.EtcdClient {
	c, err := clientv3.New(clientv3.Config{Endpoints: endpoints, Logger: zap.NewNop(), DialOptions: []grpc.DialOption{grpc.WithContextDialer(dial)}})
	require.NoError(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return cluster.NewClient(c, cluster.ClientConfig{Dialer: func(ctx context.Context, _, address string) (net.Conn, error) { return dial(ctx, address) }})
}

// lookBesideLostHost reads a cluster 60 times while the host of member 3 ignores all connections.
func lookBesideLostHost(t *testing.T, n *memoryNet) (_ *cluster.EtcdClient, pendingDials *atomic.Int64) {
	for id := range uint64(2) {
		n.voter(t, id+1, 3).members[2].PeerURLs = []string{"http://m3:2380"}
	}
	pendingDials = new(atomic.Int64)
	e := clientWithDialer(t, func(ctx context.Context, address string) (net.Conn, error) {
		if address != "m3:2379" && address != "m3:2380" {
			return n.dial(ctx, address)
		}
		pendingDials.Add(1)
		defer pendingDials.Add(-1)
		<-ctx.Done()
		return nil, ctx.Err()
	}, memoryURL(1))
	for range 60 {
		_, err := cluster.Look(t.Context(), e)
		require.NoError(t, err)
		time.Sleep(time.Second)
	}
	return e, pendingDials
}

func TestDialsToLostHostDoNotPileUp(t *testing.T) {
	onMemoryNet(t, func(t *testing.T, n *memoryNet) {
		_, pending := lookBesideLostHost(t, n)
		assert.Less(t, pending.Load(), int64(15))
	})
}

func TestCloseEndsDialsToLostHost(t *testing.T) {
	onMemoryNet(t, func(t *testing.T, n *memoryNet) {
		e, pending := lookBesideLostHost(t, n)
		e.Close()
		synctest.Wait()
		assert.Zero(t, pending.Load())
	})
}

// A tunnel may tie its connection to the context of the dial.
func TestContextOfSlowSuccessfulDialStaysOpen(t *testing.T) {
	onMemoryNet(t, func(t *testing.T, n *memoryNet) {
		n.voter(t, 1, 1)
		dialled := make(chan context.Context, 1)
		e := clientWithDialer(t, func(ctx context.Context, address string) (net.Conn, error) {
			if address == "m1:2380" {
				time.Sleep(15 * time.Second)
				dialled <- ctx
			}
			return n.dial(ctx, "m1:2379")
		}, memoryURL(1))
		_, _ = e.PeerMembers(t.Context(), cluster.Target{ID: 1, PeerURLs: []string{"http://m1:2380"}})
		time.Sleep(time.Minute)
		assert.NoError(t, (<-dialled).Err())
	})
}

func TestRefusingEndpointsBesideHungOneGetFewDials(t *testing.T) {
	onMemoryNet(t, func(t *testing.T, _ *memoryNet) {
		var refused atomic.Int64
		e := clientWithDialer(t, func(ctx context.Context, address string) (net.Conn, error) {
			if address == "m3:2379" {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			refused.Add(1)
			return nil, syscall.ECONNREFUSED
		}, memoryURL(1), memoryURL(2), memoryURL(3))
		_, err := cluster.Look(t.Context(), e)
		require.ErrorIs(t, err, cluster.ErrUnreachable)
		assert.Less(t, refused.Load(), int64(60))
	})
}

func TestStartingEndpointBesideHungOneIsFound(t *testing.T) {
	onMemoryNet(t, func(t *testing.T, n *memoryNet) {
		n.voter(t, 1, 2)
		began := time.Now()
		e := clientWithDialer(t, func(ctx context.Context, address string) (net.Conn, error) {
			if address == "m2:2379" {
				<-ctx.Done()
			}
			if time.Since(began) < 500*time.Millisecond {
				return nil, syscall.ECONNREFUSED
			}
			return n.dial(ctx, address)
		}, memoryURL(1), memoryURL(2))
		requireListBy(t, 1, e)
		assert.Less(t, time.Since(began), 800*time.Millisecond)
	})
}
