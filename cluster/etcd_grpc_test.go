package cluster_test

import (
	"context"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// refuseOnce returns a dialer that refuses the first connection to url, like a server that is
// starting.
func refuseOnce(url string) func(ctx context.Context, address string) (net.Conn, error) {
	var up atomic.Bool
	return func(ctx context.Context, address string) (net.Conn, error) {
		if strings.HasSuffix(url, address) && !up.Swap(true) {
			return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
		}
		return (&net.Dialer{}).DialContext(ctx, "tcp", address)
	}
}

// A server has two URLs. One refuses the first connection, as during a start. The other never responds.
func TestRefusedURLIsRetriedWhileAnotherHangs(t *testing.T) {
	peerPort, peerURL := listen(t, map[string]http.HandlerFunc{readPath: respond(200, "c1", "false")})
	peerPort.peer = "3.6.16"
	metricsPort, plainURL := listen(t, nil)
	metricsPort.id = "9"
	s := serve(t, &server{id: 9})
	for name, tc := range map[string]struct {
		url  string
		call func(context.Context, *cluster.EtcdClient, cluster.Target) error
	}{
		"Read": {peerURL, func(ctx context.Context, e *cluster.EtcdClient, at cluster.Target) error {
			_, err := e.Read(ctx, at)
			return err
		}},
		"PeerMembers": {peerURL, func(ctx context.Context, e *cluster.EtcdClient, at cluster.Target) error {
			_, err := e.PeerMembers(ctx, at)
			return err
		}},
		"Metrics": {plainURL, func(ctx context.Context, e *cluster.EtcdClient, at cluster.Target) error {
			_, err := e.Metrics(ctx, at)
			return err
		}},
		"Status": {s.url, func(ctx context.Context, e *cluster.EtcdClient, at cluster.Target) error {
			_, err := e.Status(ctx, at)
			return err
		}},
		"List": {s.url, func(ctx context.Context, e *cluster.EtcdClient, at cluster.Target) error {
			_, err := e.List(ctx, at)
			return err
		}},
		"Remove": {s.url, func(ctx context.Context, e *cluster.EtcdClient, at cluster.Target) error {
			return e.Remove(ctx, at, 7)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			dial := refuseOnce(tc.url)
			e := cluster.NewClient(
				etcd(t, clientv3.Config{Endpoints: []string{deadURL(t)}, DialOptions: []grpc.DialOption{grpc.WithContextDialer(dial)}}),
				cluster.ClientConfig{EndpointTimeout: time.Minute, Dialer: func(ctx context.Context, _, address string) (net.Conn, error) { return dial(ctx, address) }})
			t.Cleanup(e.Close)
			urls := []string{hungURL(t), tc.url}
			require.NoError(t, tc.call(within(t, 30*time.Second), e, cluster.Target{ID: 9, PeerURLs: urls, ClientURLs: urls}))
		})
	}
}

func TestServerErrorIsNotRetriedWhileAnotherURLHangs(t *testing.T) {
	s := serve(t, &server{fail: func(string) error { return rpctypes.ErrGRPCNoLeader }})
	e := clientOf(t, cluster.ClientConfig{}, s.url, hungURL(t))
	var err error
	for _, d := range cluster.Patience {
		before := len(s.got("list-at"))
		if _, err = e.ListAt(within(t, d), callerEndpoints); len(s.got("list-at")) > before {
			assert.Len(t, s.got("list-at"), before+1)
			break
		}
	}
	require.ErrorIs(t, err, rpctypes.ErrNoLeader)
	require.ErrorIs(t, err, context.DeadlineExceeded)
}

func TestReadOnEtcd34UsesClientPortDespiteHungPeerURL(t *testing.T) {
	old, peerURL := listen(t, nil)
	old.peer = "3.4.13"
	client, clientURL := listen(t, map[string]http.HandlerFunc{healthPath: respond(200, "", healthy)})
	client.id = "9"
	answer, err := clientOf(t, cluster.ClientConfig{}, deadURL(t)).Read(within(t, 30*time.Second), cluster.Target{ClusterID: 0xc1,
		ID: 9, PeerURLs: []string{peerURL, hungURL(t)}, ClientURLs: []string{clientURL}})
	require.NoError(t, err)
	assert.Equal(t, "client", answer.Way)
}
