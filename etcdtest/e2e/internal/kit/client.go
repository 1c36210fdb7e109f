package kit

import (
	"context"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"

	"github.com/etcdjoin/etcdjoin/etcdtest"
)

// HungURL returns a URL that accepts connections and never responds, and a counter of those
// connections.
func HungURL(t *testing.T) (url string, accepted *atomic.Int64) {
	t.Helper()
	return HungAt(t, "http://127.0.0.1:0")
}

func HungAt(t *testing.T, url string) (string, *atomic.Int64) {
	t.Helper()
	l, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", strings.TrimPrefix(url, "http://"))
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	accepted := new(atomic.Int64)
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			accepted.Add(1)
			t.Cleanup(func() { _ = conn.Close() })
		}
	}()
	return "http://" + l.Addr().String(), accepted
}

// DeadURL returns a URL with a reserved, closed port.
func DeadURL(c *etcdtest.Cluster) string { return c.NewServer("never").ClientURL }

// Dial returns a new client that is closed when the test ends.
func Dial(t *testing.T, cfg clientv3.Config) *clientv3.Client {
	t.Helper()
	cfg.Logger = zap.NewNop()
	cli, err := clientv3.New(cfg)
	require.NoError(t, err)
	t.Cleanup(func() { _ = cli.Close() })
	return cli
}

// BeforeFirstCall calls do once, just before the first gRPC request for method is sent. Earlier requests are
// unaffected.
func BeforeFirstCall(method string, do func()) grpc.DialOption {
	var once sync.Once
	return grpc.WithChainUnaryInterceptor(func(ctx context.Context, called string, req, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
		if strings.HasSuffix(called, "/"+method) {
			once.Do(do)
		}
		return invoke(ctx, called, req, reply, conn, opts...)
	})
}

// EnableAuth creates the users root and guest and enables authentication. guest has no role.
func EnableAuth(t *testing.T, c *etcdtest.Cluster) {
	t.Helper()
	cli, ctx := c.Client(), Within(t, time.Minute)
	_, err := cli.UserAdd(ctx, "root", "secret of root")
	require.NoError(t, err)
	_, err = cli.UserGrantRole(ctx, "root", "root") // before the second user, as docs/reference/hazards.md advises for 3.5
	require.NoError(t, err)
	_, err = cli.UserAdd(ctx, "guest", "secret of guest")
	require.NoError(t, err)
	_, err = cli.AuthEnable(ctx)
	require.NoError(t, err)
}

func AsUser(t *testing.T, c *etcdtest.Cluster, user string) *clientv3.Client {
	t.Helper()
	return Dial(t, clientv3.Config{Endpoints: c.Endpoints(), Username: user, Password: "secret of " + user})
}
