package etcdtest

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
)

// startTimeout limits the time until a new cluster accepts writes.
const startTimeout = 3 * time.Minute

// A Cluster is a running etcd cluster that ends with its test. Its methods may be called from any
// goroutine. Methods without an error result report failures with FailNow on the test that started
// the cluster; see [Start].
//
// Requests go to the current leader, which may be a joiner. [Cluster.Servers], [Cluster.Endpoints],
// [Cluster.Client] and [Cluster.Writers] always use the voters that [Start] started, even after
// their removal. If the test replaces members, use [Cluster.ClientFor] and [Cluster.WritersTo].
type Cluster struct {
	tb     testing.TB
	set    settings
	dir    string
	token  string
	voters []*Server
	ctx    context.Context // ends with the cluster; tb.Context already ends before the cleanups
	cancel context.CancelFunc

	mu       sync.Mutex
	isClosed bool
	issued   *certs    // the certificates; nil until a server uses TLS
	servers  []*Server // voters and joiners
	client   *clientv3.Client
	clients  []*clientv3.Client
}

// Start starts a fresh cluster of n voters and returns when all of them serve
// and a write has succeeded. It fails the test if that takes over three minutes, not
// counting the build of a binary. If n is 0, it starts nothing. The test can then create
// servers with [Cluster.NewServer], and start the first one with [Server.StartArgs] and
// "--initial-cluster-state=new".
//
// Each test should start its own cluster, because the cluster's methods report failures to tb.
// A failure in a parallel subtest of tb or in a fuzz function causes a panic, which ends all
// tests of the package. Start cannot be used in TestMain: it panics if tb is nil.
func Start(tb testing.TB, n int, opts ...Option) *Cluster {
	if tb == nil {
		panic("etcdtest: Start needs the testing.TB of a running test: call it in each test, not in TestMain")
	}
	tb.Helper()
	c := newCluster(tb, n, opts)
	for i := range n {
		set, err := c.set.server.with(c.set.voters[i+1])
		if err != nil {
			tb.Fatal(err)
		}
		s, err := c.newServer(fmt.Sprintf("voter-%d", i+1), set)
		if err != nil {
			tb.Fatal(err)
		}
		c.voters = append(c.voters, s)
	}
	if n == 0 {
		return c
	}
	initial := initialCluster(c.voters)
	for _, s := range c.voters {
		if err := s.start(start{initial: initial, state: "new"}); err != nil {
			tb.Fatal(err)
		}
	}
	ctx, cancel := context.WithTimeout(c.ctx, startTimeout)
	defer cancel()
	if err := c.waitForWrites(ctx); err != nil {
		tb.Fatalf("etcdtest: the cluster of %d voters did not become ready: %v", n, err)
	}
	return c
}

func newCluster(tb testing.TB, n int, opts []Option) *Cluster {
	tb.Helper()
	// The random token gives new cluster and member IDs to a cluster that reuses the ports of an
	// earlier one.
	c := &Cluster{tb: tb, dir: folder(tb), token: rand.Text(), set: settings{server: defaults()}}
	for _, o := range opts {
		if o == nil {
			tb.Fatal(errNilOption)
		}
		o.applyCluster(&c.set)
	}
	if err := c.set.check(n); err != nil {
		tb.Fatal(err)
	}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	tb.Cleanup(c.close) // runs before the directory is removed
	return c
}

// NewServer creates a server with reserved ports and an empty data directory. The test adds it to
// the member list and starts it. The server inherits the voters' options unless opts override them.
// Several servers may have the same name.
func (c *Cluster) NewServer(name string, opts ...ServerOption) *Server {
	c.tb.Helper()
	set, err := c.set.server.with(opts)
	if err != nil {
		c.tb.Fatal(err)
	}
	s, err := c.newServer(name, set)
	if err != nil {
		c.tb.Fatal(err)
	}
	return s
}

// Servers returns the voters that [Start] started, in order, even if they were stopped or removed.
// Joiners are not included.
func (c *Cluster) Servers() []*Server { return append([]*Server{}, c.voters...) }

// Endpoints returns the client URLs of [Cluster.Servers].
func (c *Cluster) Endpoints() []string { return clientURLs(c.voters) }

// Client returns the shared client for [Cluster.Servers]. It logs nothing and is closed with the
// cluster.
func (c *Cluster) Client() *clientv3.Client {
	c.tb.Helper()
	c.mu.Lock()
	cli := c.client
	c.mu.Unlock()
	if cli != nil {
		return cli
	}
	cli = c.ClientFor(c.voters...)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.client == nil {
		c.client = cli
	}
	return c.client
}

// ClientFor returns a new client for these servers. It logs nothing and is closed with the cluster;
// the caller may close it earlier.
func (c *Cluster) ClientFor(servers ...*Server) *clientv3.Client {
	c.tb.Helper()
	return c.ClientAt(clientURLs(servers)...)
}

// ClientAt is like [Cluster.ClientFor] but takes URLs, for example of a [Link] in front of a client
// port.
func (c *Cluster) ClientAt(urls ...string) *clientv3.Client {
	c.tb.Helper()
	cli, err := c.dialURLs(urls)
	if err != nil {
		c.tb.Fatal(err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.isClosed {
		cli.Close()
		c.tb.Fatal("etcdtest: new client: the test that started the cluster has ended")
	}
	c.clients = append(c.clients, cli)
	return cli
}

// dialURLs makes a client without waiting for a connection; the caller closes it.
func (c *Cluster) dialURLs(urls []string, opts ...grpc.DialOption) (*clientv3.Client, error) {
	var conf *tls.Config
	if secure := slices.DeleteFunc(slices.Clone(urls), isPlain); len(secure) > 0 {
		conf = c.ClientTLS()
		if len(secure) < len(urls) {
			opts = append(opts, perEndpointTLS(secure, conf)...)
		}
	}
	cli, err := clientv3.New(clientv3.Config{
		Endpoints:   urls,
		TLS:         conf,
		Logger:      zap.NewNop(),
		DialOptions: opts,
	})
	if err != nil {
		return nil, fmt.Errorf("etcdtest: client: %w", err)
	}
	return cli, nil
}

func isPlain(url string) bool { return !strings.HasPrefix(url, "https://") }

// perEndpointTLS makes a client use TLS only for the URLs in secure. By default, clientv3 uses the
// scheme of its first endpoint for all endpoints.
func perEndpointTLS(secure []string, conf *tls.Config) []grpc.DialOption {
	if conf = conf.Clone(); conf == nil {
		conf = &tls.Config{} // the URLs are outside this cluster
	}
	conf.NextProtos = []string{"h2"}
	plain, encrypted := net.Dialer{}, tls.Dialer{Config: conf}
	return []grpc.DialOption{
		grpc.WithTransportCredentials(insecure.NewCredentials()), // the dialer handles TLS
		grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
			if slices.Contains(secure, "https://"+addr) {
				return encrypted.DialContext(ctx, "tcp", addr)
			}
			return plain.DialContext(ctx, "tcp", addr)
		}),
	}
}

func (c *Cluster) waitForWrites(ctx context.Context) error {
	if err := c.waitServing(ctx); err != nil {
		return err
	}
	return poll(ctx, func(ctx context.Context) error {
		_, err := c.Client().Put(ctx, "etcdtest/started", c.token)
		return err
	})
}

// waitServing waits for all voters in parallel. If one exits, its error is returned immediately,
// because it may be the reason why the others cannot serve.
func (c *Cluster) waitServing(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	served := make(chan error, len(c.voters))
	for _, s := range c.voters {
		go func() { served <- s.WaitServing(ctx) }()
	}
	var first error
	for range c.voters {
		if err := <-served; err != nil && first == nil {
			first = err
			cancel()
		}
	}
	return first
}

// close stops all clients and servers and waits for them. If the test failed, it shows the logs
// first, before shutdown messages fill them.
func (c *Cluster) close() {
	c.cancel()
	c.mu.Lock()
	c.isClosed = true
	servers, clients := c.servers, c.clients
	c.mu.Unlock()
	if c.tb.Failed() {
		c.showLogs(servers)
	}
	for _, cli := range clients {
		cli.Close() // close clients first, because an embedded server waits for their streams
	}
	var wg sync.WaitGroup
	for _, s := range servers {
		wg.Go(s.close)
	}
	wg.Wait()
}

func clientURLs(servers []*Server) []string {
	urls := make([]string, len(servers))
	for i, s := range servers {
		urls[i] = s.ClientURL
	}
	return urls
}

func initialCluster(servers []*Server) string {
	entries := make([]string, len(servers))
	for i, s := range servers {
		entries[i] = entry(s.Name, s.PeerURLs())
	}
	return strings.Join(entries, ",")
}

// entry returns a member's part of --initial-cluster: one name=URL pair per URL.
func entry(name string, urls []string) string {
	parts := make([]string, len(urls))
	for i, u := range urls {
		parts[i] = name + "=" + u
	}
	return strings.Join(parts, ",")
}
