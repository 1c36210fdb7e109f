package manifest_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/http/httptest"
	"net/http/httptrace"
	"os"
	"os/exec"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/tests/founding"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/version"
)

// lateEndpoint is a client whose only endpoint misses the time limit of the first request.
type lateEndpoint struct {
	cluster.Client
	accepts bool  // the port accepts a later connection
	hangs   bool  // later status requests time out too
	err     error // the error of later status requests; nil if etcd responds
	reads   int
}

func (c *lateEndpoint) Endpoints(ctx context.Context) ([]cluster.Endpoint, error) {
	c.reads++
	endpoint := cluster.Endpoint{URL: "http://10.0.0.1:2379", Err: c.err}
	if c.reads == 1 || c.hangs {
		<-ctx.Done()
		endpoint.Err = ctx.Err()
	}
	return []cluster.Endpoint{endpoint}, nil
}

func (c *lateEndpoint) Who(ctx context.Context, _ string, _, _ cluster.ID) (cluster.Answer, error) {
	if !c.accepts {
		<-ctx.Done()
		return cluster.Answer{}, ctx.Err()
	}
	if trace := httptrace.ContextClientTrace(ctx); trace != nil { // HTTPS_PROXY causes a second request, without a trace
		trace.GotConn(httptrace.GotConnInfo{})
	}
	return cluster.Answer{Identity: cluster.NoEtcd}, nil
}

func TestFoundingAfterTimeoutIsRefusedOnlyIfEtcdRespondsLate(t *testing.T) {
	for name, tc := range map[string]struct {
		known lateEndpoint
		want  error
	}{
		"etcd responds late":                {lateEndpoint{accepts: true}, manifest.ErrClusterExists},
		"the host drops all packets":        {lateEndpoint{}, nil},
		"a load balancer has just started":  {lateEndpoint{accepts: true, err: errors.New("unexpected HTTP status code 503")}, nil},
		"a load balancer holds the request": {lateEndpoint{accepts: true, hangs: true}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tc.known.Client = clustertest.New("http://10.0.0.2:2380")
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				defer cancel()
				spec := manifest.Spec{Version: version.MustParse("3.7.5"), DataDir: t.TempDir(), AdvertiseClientURLs: []string{"http://127.0.0.1:2379"}}
				err := founding.Refusal(ctx, t, spec, manifest.Founding{Name: "own", PeerURLs: []string{"http://127.0.0.1:2380"}, Known: &tc.known})
				assert.ErrorIs(t, err, tc.want)
			})
		})
	}
}

// failingEndpoint is a client whose first host is down, and whose second endpoint fails with err.
type failingEndpoint struct {
	cluster.Client
	err   error
	holds bool // the client port accepts a connection, and does not respond
}

func (c failingEndpoint) Endpoints(context.Context) ([]cluster.Endpoint, error) {
	return []cluster.Endpoint{{URL: "10.0.0.3:2379", Err: context.DeadlineExceeded}, {URL: "10.0.0.1:2379", Err: c.err}}, nil
}

func (c failingEndpoint) Who(ctx context.Context, _ string, _, _ cluster.ID) (cluster.Answer, error) {
	if trace := httptrace.ContextClientTrace(ctx); trace != nil && c.holds {
		trace.GotConn(httptrace.GotConnInfo{})
	}
	<-ctx.Done()
	return cluster.Answer{}, ctx.Err()
}

func TestFoundingIsRefusedIfKnownHostRunsMemberThatReportsNoStatus(t *testing.T) {
	const knownHost, otherHost = "http://10.0.0.1:2380", "http://10.0.0.2:2380"
	for name, tc := range map[string]struct {
		known  failingEndpoint
		etcdAt string
		want   error
	}{
		"the host is down":            {failingEndpoint{err: context.DeadlineExceeded}, otherHost, nil},
		"only the peer port responds": {failingEndpoint{err: context.DeadlineExceeded}, knownHost, manifest.ErrClusterExists},
		"the client port hangs":       {failingEndpoint{err: context.DeadlineExceeded, holds: true}, otherHost, manifest.ErrClusterExists},
		"etcd requires a login":       {failingEndpoint{err: rpctypes.ErrUserEmpty}, otherHost, manifest.ErrClusterExists},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tc.known.Client = clustertest.New(tc.etcdAt)
				spec := manifest.Spec{Version: version.MustParse("3.7.5"), DataDir: t.TempDir(), AdvertiseClientURLs: []string{"http://127.0.0.1:2379"}}
				err := founding.Refusal(t.Context(), t, spec, manifest.Founding{Name: "own", PeerURLs: []string{"http://127.0.0.1:2380"}, Known: tc.known})
				assert.ErrorIs(t, err, tc.want)
			})
		})
	}
}

// behindProxy is a client whose gRPC requests fail at a proxy, while its HTTP requests reach a server.
type behindProxy struct {
	failingEndpoint
	server  cluster.Answer
	httpErr error
}

func (c behindProxy) Who(ctx context.Context, _ string, _, _ cluster.ID) (cluster.Answer, error) {
	if trace := httptrace.ContextClientTrace(ctx); trace != nil {
		trace.GotConn(httptrace.GotConnInfo{})
	}
	return c.server, c.httpErr
}

// net/http reads the proxy variables only once, so the test runs in a child process.
func TestFoundingIsRefusedIfOnlyProxyHidesKnownMember(t *testing.T) {
	const proxy = "http://proxy.invalid"
	if os.Getenv("HTTPS_PROXY") != proxy {
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), "HTTPS_PROXY="+proxy, "NO_PROXY=", "no_proxy=")
		out, err := child.CombinedOutput()
		require.NoError(t, err, "%s", out)
		return
	}
	blocked := failingEndpoint{Client: clustertest.New("http://10.0.0.2:2380"), err: context.DeadlineExceeded}
	assert.ErrorIs(t, mayFound(t, behindProxy{blocked, cluster.Answer{Identity: cluster.ExpectedMember}, nil}), manifest.ErrClusterExists)
	assert.ErrorIs(t, mayFound(t, behindProxy{blocked, cluster.Answer{}, errors.New("remote error: tls: certificate required")}), manifest.ErrClusterExists)
	assert.NoError(t, mayFound(t, behindProxy{blocked, cluster.Answer{Identity: cluster.NoEtcd}, nil}))
}

// balancerTLS returns the settings of a load balancer that requires a client certificate, and those of its client.
func balancerTLS() (server, client *tls.Config) {
	issuer := httptest.NewTLSServer(nil)
	issuer.Close()
	roots := x509.NewCertPool()
	roots.AddCert(issuer.Certificate())
	return &tls.Config{Certificates: issuer.TLS.Certificates, NextProtos: []string{"h2"}, ClientAuth: tls.RequireAnyClientCert},
		&tls.Config{Certificates: issuer.TLS.Certificates, RootCAs: roots}
}

// startBalancer terminates TLS and has no backend, so it closes each connection after the handshake.
func startBalancer(t *testing.T, config *tls.Config) (address string) {
	listener, err := tls.Listen("tcp", "127.0.0.1:0", config)
	require.NoError(t, err)
	t.Cleanup(func() { listener.Close() })
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go func() {
				_ = conn.(*tls.Conn).Handshake()
				conn.Close()
			}()
		}
	}()
	return listener.Addr().String()
}

func knownHostsAt(t *testing.T, endpoint string, config *tls.Config) cluster.Client {
	etcd, err := clientv3.New(clientv3.Config{Endpoints: []string{endpoint}, TLS: config, Logger: zap.NewNop()})
	require.NoError(t, err)
	client := cluster.NewClient(etcd, cluster.ClientConfig{ClientTLS: config, EndpointTimeout: time.Minute})
	t.Cleanup(func() { client.Close(); etcd.Close() })
	return client
}

func mayFound(t *testing.T, known cluster.Client) error {
	closed := httptest.NewServer(nil)
	closed.Close()
	spec := manifest.Spec{Version: version.MustParse("3.7.5"), DataDir: t.TempDir(), AdvertiseClientURLs: []string{"http://127.0.0.1:2379"}}
	err := founding.Refusal(t.Context(), t, spec, manifest.Founding{Name: "own", PeerURLs: []string{closed.URL}, Known: known})
	return err
}

func TestFoundProceedsBesideIdleBalancer(t *testing.T) {
	server, client := balancerTLS()
	address := startBalancer(t, server)
	for _, endpoint := range []string{"https://" + address, address} {
		require.NoError(t, mayFound(t, knownHostsAt(t, endpoint, client)), endpoint)
	}
}

func TestFoundRefusesIfKnownHostRejectsCertificate(t *testing.T) {
	server, client := balancerTLS()
	client.Certificates = nil
	require.ErrorContains(t, mayFound(t, knownHostsAt(t, "https://"+startBalancer(t, server), client)), "certificate required")
}
