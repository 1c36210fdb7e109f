package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"sync"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/member"
)

// shownErrors limits the number of server log lines shown after a failure.
const shownErrors = 10

// servers is a cluster of etcd servers embedded in this process.
type servers struct {
	dir     string // contains the data directories and the log
	log     *zap.Logger
	logFile *os.File
	nodes   []*node // in order of creation, including failed joins
}

// startCluster starts a cluster of one member and waits until it serves.
func startCluster(ctx context.Context, dir string, stderr io.Writer) (*servers, error) {
	file, err := os.Create(filepath.Join(dir, "errors.log"))
	if err != nil {
		return nil, err
	}
	c := &servers{dir: dir, log: quietLog(file, stderr), logFile: file}
	n, err := c.newNode(ctx)
	if err != nil {
		return nil, err
	}
	n.server = launch(n.config(n.name+"="+n.peerURL, embed.ClusterStateFlagNew))
	if err := n.server.ready(ctx); err != nil {
		c.close()
		return nil, fmt.Errorf("start %s: %w\n%s", n.name, err, c.errors())
	}
	return c, nil
}

// quietLog returns a logger that writes etcd's errors to a file. Fatal errors also go to stderr,
// because they end the process before it can print the file.
func quietLog(file *os.File, stderr io.Writer) *zap.Logger {
	enc := zapcore.NewJSONEncoder(zap.NewProductionEncoderConfig())
	return zap.New(zapcore.NewTee(
		zapcore.NewCore(enc, zapcore.Lock(file), zapcore.ErrorLevel),
		zapcore.NewCore(enc, zapcore.Lock(zapcore.AddSync(stderr)), zapcore.FatalLevel),
	))
}

// errors returns the last errors that the servers have logged.
func (c *servers) errors() string {
	log, err := os.ReadFile(c.logFile.Name())
	if err != nil {
		return ""
	}
	lines := bytes.SplitAfter(log, []byte("\n"))
	return string(bytes.Join(lines[max(0, len(lines)-1-shownErrors):], nil))
}

// dial makes a client that logs nothing.
func (c *servers) dial(clientURL string) (*clientv3.Client, error) {
	return clientv3.New(clientv3.Config{Endpoints: []string{clientURL}, Logger: zap.NewNop()})
}

// close stops all servers in parallel.
func (c *servers) close() {
	var wg sync.WaitGroup
	for _, n := range c.nodes {
		wg.Go(func() { n.running().stop() })
	}
	wg.Wait()
	c.logFile.Close()
}

// A node holds the name, URLs and directory of one server. Its methods Start, StopMember and Exited
// are the hooks of a join.
type node struct {
	name, peerURL, clientURL string
	cluster                  *servers

	mu     sync.Mutex
	server *server    // nil before the first start
	id     cluster.ID // the member ID of the last start
}

// newNode creates the next node. The caller adds it to the cluster and starts it.
func (c *servers) newNode(ctx context.Context) (*node, error) {
	ports, err := freePorts(ctx, 2)
	if err != nil {
		return nil, err
	}
	n := &node{
		name:      fmt.Sprintf("member-%d", len(c.nodes)+1),
		peerURL:   fmt.Sprintf("http://127.0.0.1:%d", ports[0]),
		clientURL: fmt.Sprintf("http://127.0.0.1:%d", ports[1]),
		cluster:   c,
	}
	c.nodes = append(c.nodes, n)
	return n, nil
}

// Start starts the server as the member that the library has added, unless that member is already
// running. Each member ID gets its own directory, because a member cannot use another member's
// data.
func (n *node) Start(_ context.Context, spec member.StartSpec) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.server != nil && !n.server.ended() && n.id == spec.MemberID {
		return nil
	}
	n.server.stop()
	n.id = spec.MemberID
	n.server = launch(n.config(spec.InitialCluster, embed.ClusterStateFlagExisting))
	return nil
}

// StopMember stops the server if it runs as the given member, and waits until it has exited.
func (n *node) StopMember(_ context.Context, spec member.StartSpec) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.id == spec.MemberID {
		n.server.stop()
	}
	return nil
}

// Exited returns the server's exit status; nil while it runs.
func (n *node) Exited(context.Context) *cluster.ExitError {
	s := n.running()
	switch {
	case s == nil || !s.ended():
		return nil
	case s.err != nil:
		return &cluster.ExitError{Code: 1, Output: s.err.Error()}
	}
	return &cluster.ExitError{}
}

func (n *node) running() *server {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.server
}

// config returns the configuration of the embedded server, the equivalent of etcd's flags.
func (n *node) config(initialCluster, state string) *embed.Config {
	cfg := embed.NewConfig()
	cfg.Name, cfg.Dir = n.name, n.dataDir()
	cfg.ListenPeerUrls, cfg.AdvertisePeerUrls = urls(n.peerURL), urls(n.peerURL)
	cfg.ListenClientUrls, cfg.AdvertiseClientUrls = urls(n.clientURL), urls(n.clientURL)
	cfg.InitialCluster, cfg.ClusterState = initialCluster, state
	cfg.ZapLoggerBuilder = embed.NewZapLoggerBuilder(n.cluster.log)
	cfg.QuotaBackendBytes = 8 << 30
	// The demo's data is temporary, so it need not survive a crash of the machine. A real member
	// must sync.
	cfg.UnsafeNoFsync = true
	return cfg
}

// dataDir returns the data directory for the node's current member ID.
func (n *node) dataDir() string { return filepath.Join(n.cluster.dir, n.name+"-"+n.id.String()) }

func urls(raw string) []url.URL {
	u, err := url.Parse(raw)
	if err != nil {
		panic(err) // newNode builds only valid URLs
	}
	return []url.URL{*u}
}

// index returns the server's applied index; 0 if it is not running.
func (n *node) index() uint64 {
	if etcd := n.running().listening(); etcd != nil {
		return etcd.Server.AppliedIndex()
	}
	return 0
}

// dbBytes returns the size of the largest file in the node's snap directory. An incoming snapshot
// is a separate file beside the empty database.
func (n *node) dbBytes() int64 {
	n.mu.Lock()
	files, _ := filepath.Glob(filepath.Join(n.dataDir(), "member", "snap", "*"))
	n.mu.Unlock()
	var most int64
	for _, f := range files {
		if info, err := os.Stat(f); err == nil { // etcd may have renamed the file
			most = max(most, info.Size())
		}
	}
	return most
}

// freePorts finds n free ports below the kernel's range for outgoing connections. Otherwise an
// outgoing connection could take a port before the server starts.
func freePorts(ctx context.Context, n int) ([]int, error) {
	var ports []int
	var listen net.ListenConfig
	for tries := 0; len(ports) < n; tries++ {
		if tries == 1000 {
			return nil, errors.New("no free port on 127.0.0.1")
		}
		port := 20000 + rand.IntN(10000)
		l, err := listen.Listen(ctx, "tcp", fmt.Sprintf("127.0.0.1:%d", port))
		if err != nil {
			continue
		}
		defer l.Close() // stays open until the end, so that the ports differ
		ports = append(ports, port)
	}
	return ports, nil
}
