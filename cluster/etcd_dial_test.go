package cluster_test

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// clientv3 calls SetEndpoints itself if AutoSyncInterval is set. The race detector reports a failure.
func TestDialDoesNotRaceWithSetEndpoints(t *testing.T) {
	var auth tokens
	s := serve(t, &server{}, grpc.UnaryInterceptor(auth.check))
	for _, user := range []string{"", "root"} {
		c := etcd(t, clientv3.Config{Endpoints: []string{s.url}, Username: user, Password: user})
		for range 20 {
			var wg sync.WaitGroup
			wg.Go(func() {
				for range 20 {
					c.SetEndpoints(s.url)
					runtime.Gosched()
				}
			})
			auth.valid.Add(1)
			e := cluster.NewClient(c, cluster.ClientConfig{EndpointTimeout: time.Minute})
			_, err := e.Status(within(t, time.Minute), callerEndpoints)
			assert.NoError(t, err)
			e.Close()
			wg.Wait()
		}
	}
}

// failingTwice returns a server that responds with err to the first two calls of each kind.
func failingTwice(t *testing.T, err error) *server {
	s := &server{version: "3.4.45"} // its member list needs a key read
	s.fail = func(call string) error {
		if len(s.got(call)) <= 2 {
			return err
		}
		return nil
	}
	return serve(t, s)
}

func TestTransientErrorRepeatsReadsButNotWrites(t *testing.T) {
	t.Parallel()
	for name, transient := range map[string]error{
		"deadline on the server": status.Error(codes.DeadlineExceeded, "context deadline exceeded"),
		"cancelled by a proxy":   status.Error(codes.Canceled, "context canceled"),
		"roles have changed":     rpctypes.ErrGRPCAuthOldRevision,
		"promotion not applied":  rpctypes.ErrGRPCNotSupportedForLearner,
	} {
		t.Run(name, func(t *testing.T) {
			s := failingTwice(t, transient)
			e, ctx := clientOf(t, cluster.ClientConfig{}, s.url, deadURL(t)), within(t, time.Minute)
			_, err := e.Status(ctx, s.target())
			assert.NoError(t, err)
			_, err = e.List(ctx, s.target())
			assert.NoError(t, err)
			_, err = e.ListAt(ctx, s.target())
			assert.NoError(t, err)
			assert.NoError(t, e.MayChange(ctx, s.target()))

			assert.Error(t, e.Remove(ctx, s.target(), 9))
			assert.Len(t, s.got("remove"), 1)
		})
	}
}

func TestReadIsRepeatedOnlyAsOftenAsCallersClientAllows(t *testing.T) {
	s := failingTwice(t, status.Error(codes.Canceled, "context canceled"))
	e := cluster.NewClient(etcd(t, clientv3.Config{Endpoints: []string{s.url}, MaxUnaryRetries: 2}), cluster.ClientConfig{})
	_, err := e.Status(within(t, time.Minute), s.target())
	assert.Error(t, err)
	assert.Len(t, s.got("status"), 2)
}

// The test runs in a child process, because Go reads the proxy variables only once.
func TestErrorNamesProxyOnlyIfConnectionUsedIt(t *testing.T) {
	if os.Getenv("PROXY_TEST_CHILD") == "" {
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), "PROXY_TEST_CHILD=1", "NO_PROXY=", "no_proxy=")
		out, err := child.CombinedOutput()
		require.NoError(t, err, "%s", out)
		return
	}
	var requests atomic.Int64
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		w.WriteHeader(http.StatusForbidden)
	}))
	defer proxy.Close()
	t.Setenv("HTTPS_PROXY", proxy.URL)
	exempt := deadURL(t)
	proxied := strings.Replace(exempt, "127.0.0.1", "LOCALHOST", 1) // Go exempts only "localhost"
	tunnel := grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) { return nil, errors.New("the tunnel is closed") })
	for name, tc := range map[string]struct {
		endpoint, member string
		options          []grpc.DialOption
		used             bool
	}{
		"exempt endpoint": {endpoint: exempt, member: proxied},
		"exempt member":   {endpoint: proxied, member: exempt},
		"custom dialer":   {endpoint: proxied, member: proxied, options: []grpc.DialOption{tunnel}},
		"WithNoProxy":     {endpoint: proxied, member: proxied, options: []grpc.DialOption{grpc.WithNoProxy()}},
		"proxied":         {endpoint: proxied, member: proxied, used: true},
	} {
		t.Run(name, func(t *testing.T) {
			c := etcd(t, clientv3.Config{Endpoints: []string{exempt}, DialOptions: tc.options})
			require.NoError(t, c.ActiveConnection().Close()) // otherwise its own requests would reach the proxy
			c.SetEndpoints(tc.endpoint)
			before, member := requests.Load(), cluster.Member{ID: 1, ClientURLs: []string{tc.member}}
			_, err := cluster.NewClient(c, cluster.ClientConfig{}).Status(within(t, time.Minute), cluster.Target{Member: member})
			require.Error(t, err)
			assert.Equal(t, tc.used, requests.Load() > before)
			assert.Equal(t, tc.used, strings.Contains(err.Error(), "proxy"), "%v", err)
		})
	}
}
