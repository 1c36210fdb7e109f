package ownclient

import (
	"context"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/etcdjoin/etcdjoin"
	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/examples/internal/manual"
	"github.com/etcdjoin/etcdjoin/examples/internal/writes"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

// A site is a cluster whose hosts call joinCluster at every boot.
type site struct {
	*etcdtest.Cluster
	setUp
	t       *testing.T
	release version.Version
	hosts   []*etcdtest.Server
	wals    string // the parent of the separate WAL directories
}

type setUp struct {
	mutualTLS, separateWAL bool
	password               string
}

func TestJoinAtEveryBootSurvivesLifeOfMember(t *testing.T) {
	level.Need(t, level.Large)
	t.Parallel()
	for name, setUp := range map[string]setUp{
		"plain":                  {},
		"mutual TLS":             {mutualTLS: true},
		"password":               {password: "secret"},
		"separate WAL directory": {separateWAL: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := foundSite(t, setUp)
			first, second, third := s.hosts[0], s.hosts[1], s.hosts[2]
			s.boot("join of the second member", second)
			s.reboot("reboot of one of two members", second)
			s.boot("join of the third member", third)
			ids := s.voterIDs()
			require.Len(t, ids, 3)

			s.boot("second call", s.hosts...)
			s.reboot("reboot of one of three members", first)
			s.reboot("power cut", s.hosts...)
			require.Equal(t, ids, s.voterIDs())

			third.Kill()
			third.Wipe()
			require.NoError(t, os.RemoveAll(s.walDir(third)))
			require.ErrorIs(t, s.runProgram(third), member.ErrDataLost)
			require.False(t, third.Running(), "a voter was started without its data")
			require.Equal(t, ids, s.voterIDs())

			client := cluster.NewClient(s.client(), cluster.ClientConfig{})
			require.NoError(t, member.Remove(s.context(), client, ids[third.Name], member.Config{}))
			s.boot("join after the wipe", third)
			renewed := s.voterIDs()
			require.Len(t, renewed, 3)
			assert.NotEqual(t, ids[third.Name], renewed[third.Name])
			for _, host := range s.hosts {
				got, err := s.client(host).Get(s.context(), "key")
				require.NoError(t, err)
				writes.RequireStored(t, got, host.Name)
			}
		})
	}
}

// foundSite starts the first of three hosts, and writes a key.
func foundSite(t *testing.T, setUp setUp) *site {
	options := []etcdtest.Option{etcdtest.WithVersion("3.7.5")}
	if setUp.mutualTLS {
		options = append(options, etcdtest.WithTLS())
	}
	s := &site{t: t, setUp: setUp, release: releaseOfBinary(t, "3.7.5"), wals: t.TempDir()}
	s.Cluster = etcdtest.Start(t, 0, options...)
	for _, name := range []string{"node-1", "node-2", "node-3"} {
		s.hosts = append(s.hosts, s.NewServer(name))
	}
	first := s.hosts[0]
	require.NoError(t, s.start(first, first.Name+"="+first.PeerURL, "new"))
	require.NoError(t, first.WaitServing(s.context()))
	etcd, ctx := s.ClientFor(first), s.context()
	_, err := etcd.Put(ctx, "key", "value")
	require.NoError(t, err)
	if s.password != "" {
		_, err = etcd.UserAdd(ctx, "root", s.password)
		require.NoError(t, err)
		_, err = etcd.UserGrantRole(ctx, "root", "root")
		require.NoError(t, err)
		_, err = etcd.AuthEnable(ctx)
		require.NoError(t, err)
	}
	return s
}

func (s *site) context() context.Context {
	ctx, cancel := context.WithTimeout(s.t.Context(), 3*time.Minute)
	s.t.Cleanup(cancel)
	return ctx
}

func (s *site) walDir(host *etcdtest.Server) string { return filepath.Join(s.wals, host.Name) }

// start passes the flags itself, because etcdtest would replace an empty initial cluster.
func (s *site) start(host *etcdtest.Server, initialCluster, state string) error {
	flags := []string{"--initial-cluster=" + initialCluster, "--initial-cluster-state=" + state}
	if s.separateWAL {
		flags = append(flags, "--wal-dir="+s.walDir(host))
	}
	return host.StartArgs(initialCluster, flags...)
}

func clientURLs(hosts []*etcdtest.Server) (urls []string) {
	for _, host := range hosts {
		urls = append(urls, host.ClientURL)
	}
	return urls
}

// client returns a new client for these hosts, or for all. With a password, it needs a quorum.
func (s *site) client(hosts ...*etcdtest.Server) *clientv3.Client {
	if hosts == nil {
		hosts = s.hosts
	}
	config := clientv3.Config{Endpoints: clientURLs(hosts), TLS: s.ClientTLS(), Logger: zap.NewNop()}
	if s.password != "" {
		config.Username, config.Password, config.DialTimeout = "root", s.password, time.Minute
	}
	etcd, err := clientv3.New(config)
	require.NoError(s.t, err)
	s.t.Cleanup(func() { _ = etcd.Close() })
	return etcd
}

// runProgram joins a host with a new client, as a new run of an installer does.
func (s *site) runProgram(host *etcdtest.Server) error {
	start := func(initialCluster string) error { return s.start(host, initialCluster, "existing") }
	config := configFor(host, s.release, start)
	if s.separateWAL {
		config.DataDir = manifest.DataDir{Dir: host.Dir, WALDir: s.walDir(host)}
	}
	if s.password == "" {
		return joinCluster(s.context(), s.client(), host.Name, host.PeerURL, config)
	}
	client, err := manual.ClientWithPassword(clientURLs(s.hosts), s.password)
	if err != nil {
		return err
	}
	defer client.Close()
	_, err = etcdjoin.Join(s.context(), client, host.Name, host.PeerURL, config)
	return err
}

// boot runs the program on the hosts at the same time, and requires that it succeeds.
func (s *site) boot(stage string, hosts ...*etcdtest.Server) {
	errs := make([]error, len(hosts))
	var programs sync.WaitGroup
	for i, host := range hosts {
		programs.Go(func() { errs[i] = s.runProgram(host) })
	}
	programs.Wait()
	for i, host := range hosts {
		require.NoError(s.t, errs[i], "%s: %s", stage, host.Name)
		require.True(s.t, host.Running(), "%s: %s", stage, host.Name)
	}
}

func (s *site) reboot(stage string, hosts ...*etcdtest.Server) {
	for _, host := range hosts {
		host.Kill()
	}
	s.boot(stage, hosts...)
}

// voterIDs returns the IDs of the voters by their names.
func (s *site) voterIDs() map[string]cluster.ID {
	snapshot, err := cluster.AwaitHealth(s.context(), cluster.NewClient(s.client(), cluster.ClientConfig{}))
	require.NoError(s.t, err)
	ids := map[string]cluster.ID{}
	for _, m := range snapshot.Voters() {
		ids[m.Name] = m.ID
	}
	return ids
}

// configFor returns manual.OwnConfig for a test server. The tests of examples/ownhooks cover StopMember and Exited.
func configFor(node *etcdtest.Server, release version.Version, start func(initialCluster string) error) member.Config {
	hook := func(_ context.Context, s member.StartSpec) error { return start(s.InitialCluster) }
	return manual.OwnConfig(release, node.Dir, hook, nil, nil)
}
