package runbook_test

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

const release = "3.7.5"

var (
	exampleIDs = []string{"8e9e05c52164694d", "91bc3c398fb3c146", "fd422379fda50e48", "2b7a41d09c6e35f8", "c4d1f07a5b92e863", "5a03e6b8d7f1294c"}
	idText     = regexp.MustCompile(`\b[1-9a-f][0-9a-f]{10,15}\b`)
	loopback   = regexp.MustCompile(`127\.0\.0\.(\d):\d+`)
)

type example struct {
	line          string
	reasonMatches bool // the error has the reason that the example's name begins with
}

// fixture holds the cluster and the results of one attempt at a scenario.
type fixture struct {
	*etcdtest.Cluster
	t        *testing.T
	timeout  time.Duration // ends the waits that the scenario provokes
	examples map[string]example
	aliases  []string // pairs of a real address or path and its example value
}

type option = func(*member.Config)

// start starts the voters on hosts 1 to 3.
func (f *fixture) start(voters int, opts ...etcdtest.Option) {
	all := []etcdtest.Option{etcdtest.WithVersion(release)}
	for n := 1; n <= voters; n++ {
		all = append(all, etcdtest.ForVoter(n, onHost(n)))
	}
	f.Cluster = etcdtest.Start(f.t, voters, append(all, opts...)...)
	for _, s := range f.Servers() {
		f.alias(s)
	}
}

// onHost gives a server its own address. The library warns about members that share a host.
func onHost(n int) etcdtest.ServerOption { return etcdtest.WithHost(fmt.Sprint("127.0.0.", n)) }

// newServer returns the server that joins in most examples.
func (f *fixture) newServer(opts ...etcdtest.ServerOption) *etcdtest.Server {
	return f.serverOn(4, "new", opts...)
}

func (f *fixture) serverOn(host int, name string, opts ...etcdtest.ServerOption) *etcdtest.Server {
	return f.alias(f.NewServer(name, append(opts, onHost(host))...))
}

// foreignVoter starts another cluster and returns its only voter.
func (f *fixture) foreignVoter() *etcdtest.Server {
	return f.alias(etcdtest.Start(f.t, 1, etcdtest.WithVersion(release), onHost(9)).Servers()[0])
}

// alias makes s appear in the examples as 10.0.0.x, with etcd's usual ports and directory.
func (f *fixture) alias(s *etcdtest.Server) *etcdtest.Server {
	for url, port := range map[string]int{s.ClientURL: 2379, s.PeerURL: 2380, s.MetricsURL: 2381} {
		address := loopback.FindStringSubmatch(url)
		f.aliases = append(f.aliases, address[0], fmt.Sprintf("10.0.0.%s:%d", address[1], port))
	}
	f.aliases = append(f.aliases, s.Dir, "/var/lib/etcd")
	return s
}

// record stores err as the example with this name, with example addresses, paths and IDs.
func (f *fixture) record(name string, err error) {
	f.t.Helper()
	line := strings.NewReplacer(f.aliases...).Replace(fmt.Sprint(err))
	line = loopback.ReplaceAllString(line, "10.0.0.4:50000") // the source port of a connection
	var ids []string
	line = idText.ReplaceAllStringFunc(line, func(id string) string {
		if !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
		return exampleIDs[slices.Index(ids, id)%len(exampleIDs)]
	})
	want, _, _ := strings.Cut(name, "/")
	got := string(member.ReasonOf(err))
	f.t.Logf("%s: reason %s: %s", name, got, line)
	f.examples[name] = example{line, got == want}
}

func (f *fixture) ctx() context.Context { return kit.Within(f.t, time.Minute) }

func (f *fixture) client() cluster.Client { return kit.NewClient(f.Cluster) }

func (f *fixture) config(s *etcdtest.Server, opts ...option) member.Config {
	cfg := member.Config{Start: kit.StartHook(s), StallTimeout: f.timeout, ReadWithin: 2 * time.Second}
	kit.OnDisk(s)(&cfg)
	for _, apply := range opts {
		apply(&cfg)
	}
	return cfg
}

func (f *fixture) joiner(client cluster.Client, s *etcdtest.Server, opts ...option) *learner.LearnerJoiner {
	j, err := learner.NewJoiner(client, s.Name, f.config(s, opts...))
	require.NoError(f.t, err)
	return j
}

func (f *fixture) join(s *etcdtest.Server, opts ...option) error {
	return errorOf(f.joiner(f.client(), s, opts...).Join(f.ctx(), s.PeerURL))
}

// joinAt joins a new server with this peer URL instead of its own.
func (f *fixture) joinAt(peerURL string) error {
	return errorOf(f.joiner(f.client(), f.newServer()).Join(f.ctx(), peerURL))
}

// joinThrough joins a new server through this client.
func (f *fixture) joinThrough(cli *clientv3.Client, cfg cluster.ClientConfig) error {
	s := f.newServer()
	return errorOf(f.joiner(cluster.NewClient(cli, cfg), s).Join(f.ctx(), s.PeerURL))
}

// startLearner adds s as a learner and waits until it serves clients.
func (f *fixture) startLearner(s *etcdtest.Server) cluster.ID {
	r, err := kit.JoinLearner(f.t, f.ctx(), f.Cluster, s, kit.OnDisk(s), func(cfg *member.Config) { cfg.ReturnAt = member.CaughtUp })
	require.NoError(f.t, err)
	require.NoError(f.t, s.WaitServing(f.ctx()))
	return r.Member.ID
}

// waitServing makes the Start hook return only when s serves clients.
func waitServing(s *etcdtest.Server) option {
	return func(cfg *member.Config) {
		cfg.Start = func(ctx context.Context, spec member.StartSpec) error {
			return errors.Join(s.Start(spec.InitialCluster), s.WaitServing(ctx))
		}
	}
}

func errorOf[T any](_ T, err error) error { return err }
