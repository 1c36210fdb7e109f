package kit

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
)

// NewClient is the library's client of the cluster's voters.
func NewClient(c *etcdtest.Cluster) *cluster.EtcdClient {
	return cluster.NewClient(c.Client(), cluster.ClientConfig{PeerTLS: c.PeerTLS(), ClientTLS: c.ClientTLS()})
}

// StartHook returns a start hook for s.
func StartHook(s *etcdtest.Server) func(context.Context, member.StartSpec) error {
	return func(_ context.Context, spec member.StartSpec) error { return s.Start(spec.InitialCluster) }
}

// Config returns a minimal configuration: a start hook, event logging, and a ReadWithin that allows
// promotions on a busy machine.
func Config(t *testing.T, s *etcdtest.Server) member.Config {
	return member.Config{Start: StartHook(s), Observe: LogEvents(t), ReadWithin: 2 * time.Second}
}

// OnDisk plugs the server's real data directory and process into the config.
func OnDisk(s *etcdtest.Server) func(*member.Config) {
	return func(c *member.Config) {
		c.DataDir = manifest.DataDir{Dir: s.Dir}
		c.Stop = func(context.Context) error { s.Kill(); return nil }
		c.Exited = func(context.Context) *cluster.ExitError {
			if s.Running() || s.ExitCode() < 0 {
				return nil
			}
			return &cluster.ExitError{Code: s.ExitCode(), Output: s.Log()}
		}
	}
}

// LogEvents collects events and logs them when the test ends, so that a failure message comes
// first.
func LogEvents(t *testing.T) func(member.Event) {
	begin := time.Now()
	var mu sync.Mutex
	var lines []string
	t.Cleanup(func() {
		mu.Lock()
		defer mu.Unlock()
		t.Log("events:\n" + strings.Join(lines, "\n"))
	})
	return func(e member.Event) {
		mu.Lock()
		defer mu.Unlock()
		lines = append(lines, fmt.Sprintf("%7.3fs %s: %s: %s", time.Since(begin).Seconds(), e.Name, e.Kind, e.Text))
	}
}

// JoinLearner joins s as a learner. The change functions modify the default [Config].
func JoinLearner(t *testing.T, ctx context.Context, c *etcdtest.Cluster, s *etcdtest.Server, change ...func(*member.Config)) (member.Result, error) {
	t.Helper()
	cfg := Config(t, s)
	for _, f := range change {
		f(&cfg)
	}
	j, err := learner.NewJoiner(NewClient(c), s.Name, cfg)
	require.NoError(t, err)
	return j.Join(ctx, s.PeerURL)
}

// Within returns a context with the timeout d. A timeout of a minute or more is only a safety
// limit, and is tripled for busy machines.
func Within(t *testing.T, d time.Duration) context.Context {
	if d >= time.Minute {
		d *= 3
	}
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// Recorder keeps a join's events.
type Recorder struct {
	mu     sync.Mutex
	Events []member.Event
}

func (r *Recorder) Observe(e member.Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.Events = append(r.Events, e)
}

func (r *Recorder) Kinds() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	var kinds []string
	for _, e := range r.Events {
		kinds = append(kinds, string(e.Kind))
	}
	return strings.Join(kinds, ", ")
}

// CheckWrites stops the writers and checks that all writes succeeded and are stored.
func CheckWrites(t *testing.T, w *etcdtest.Writers) etcdtest.WriteReport {
	t.Helper()
	w.Stop()
	report, err := w.Check(Within(t, time.Minute))
	require.NoError(t, err)
	t.Logf("writes: %+v", report)
	assert.Zero(t, report.Failed, "writes failed")
	assert.Zero(t, report.Lost, "acknowledged writes are lost")
	assert.NotZero(t, report.Acknowledged)
	return report
}

// MemberOf is the entry with the server's peer URL, nil if there is none.
func MemberOf(t *testing.T, c *etcdtest.Cluster, s *etcdtest.Server) *etcdserverpb.Member {
	t.Helper()
	list, err := c.Client().MemberList(Within(t, time.Minute))
	require.NoError(t, err)
	for _, m := range list.Members {
		if slices.Contains(m.PeerURLs, s.PeerURL) {
			return m
		}
	}
	return nil
}

// ReadsThrough waits until a linearizable read through s succeeds. After that, the leader knows the
// member's log position, so a later data loss is noticed. On a busy machine, this can take a while.
func ReadsThrough(t *testing.T, c *etcdtest.Cluster, s *etcdtest.Server) {
	t.Helper()
	client := NewClient(c)
	defer client.Close()
	ctx := Within(t, time.Minute)
	list, err := client.List(ctx, cluster.Target{})
	require.NoError(t, err)
	for _, m := range list.Members {
		if slices.Contains(m.PeerURLs, s.PeerURL) {
			at := cluster.Target{ClusterID: list.ClusterID, Member: m, MetricsURL: s.MetricsURL}
			require.Eventually(t, func() bool {
				_, err := client.Read(ctx, at)
				return err == nil
			}, time.Minute, 10*time.Millisecond, "no linearizable read through %s", s.Name)
		}
	}
}

// Calm sets a long election timeout, for tests that would fail if a busy machine caused an
// election.
var Calm = etcdtest.WithElectionTimeout(5 * time.Second)

// Unhurried makes the start hook wait until the learner serves reads, so that a slow start does not
// use up a short StallTimeout.
func Unhurried(t *testing.T, c *etcdtest.Cluster, s *etcdtest.Server) func(*member.Config) {
	return func(cfg *member.Config) {
		start := cfg.Start
		cfg.Start = func(ctx context.Context, spec member.StartSpec) error {
			if err := start(ctx, spec); err != nil {
				return err
			}
			ReadsThrough(t, c, s)
			return nil
		}
	}
}

// UntilTold returns a context and a config change. When the join reports that it waits because of
// why, the context is cancelled with the given delay.
func UntilTold(t *testing.T, why error, after time.Duration) (context.Context, func(*member.Config)) {
	ctx, end := context.WithCancel(Within(t, 2*time.Minute))
	return ctx, func(c *member.Config) {
		log := c.Observe
		c.Observe = func(e member.Event) {
			log(e)
			if (e.Kind == member.Waiting || e.Kind == member.Slotted) && errors.Is(e.Err, why) {
				time.AfterFunc(after, end)
			}
		}
	}
}

func PutOne(ctx context.Context, c *etcdtest.Cluster) error {
	return put(ctx, c.Client())
}

func put(ctx context.Context, cli *clientv3.Client) error {
	_, err := cli.Put(ctx, "e2e", time.Now().String())
	return err
}

// TakesWrites checks that a write succeeds. It retries, because an election may be in progress.
func TakesWrites(t *testing.T, c *etcdtest.Cluster) {
	t.Helper()
	TakesWritesFrom(t, c.Client())
}

// TakesWritesFrom is like [TakesWrites] with the given client.
func TakesWritesFrom(t *testing.T, cli *clientv3.Client) {
	t.Helper()
	ctx := Within(t, time.Minute)
	err := put(ctx, cli)
	for err != nil && ctx.Err() == nil {
		time.Sleep(100 * time.Millisecond)
		err = put(ctx, cli)
	}
	require.NoError(t, err, "the cluster takes no writes")
}

// A Way creates the joiner for one join method: as a learner or directly as a voter.
type Way func(cluster.Client, string, member.Config) (member.Joiner, error)

func TheLearnersWay(c cluster.Client, name string, cfg member.Config) (member.Joiner, error) {
	return learner.NewJoiner(c, name, cfg)
}

func TheOldWay(c cluster.Client, name string, cfg member.Config) (member.Joiner, error) {
	return member.NewVotingJoiner(c, name, cfg)
}

// JoinBy joins s with the given method and client.
func JoinBy(t *testing.T, ctx context.Context, by Way, client cluster.Client, s *etcdtest.Server, change ...func(*member.Config)) (member.Result, error) {
	t.Helper()
	cfg := Config(t, s)
	for _, f := range change {
		f(&cfg)
	}
	j, err := by(client, s.Name, cfg)
	require.NoError(t, err)
	return j.Join(ctx, s.PeerURL)
}

func JoinVoter(t *testing.T, ctx context.Context, c *etcdtest.Cluster, s *etcdtest.Server, change ...func(*member.Config)) (member.Result, error) {
	t.Helper()
	return JoinBy(t, ctx, TheOldWay, NewClient(c), s, change...)
}

// Entries returns the member list as sorted strings.
func Entries(t *testing.T, cli *clientv3.Client, opts ...clientv3.OpOption) []string {
	t.Helper()
	list, err := cli.MemberList(Within(t, time.Minute), opts...)
	require.NoError(t, err)
	var out []string
	for _, m := range list.Members {
		out = append(out, cluster.Member{ID: cluster.ID(m.ID), Name: m.Name, PeerURLs: m.PeerURLs, Learner: m.IsLearner}.String())
	}
	slices.Sort(out)
	return out
}

// Refused checks that join fails with why long before its deadline and leaves the member list
// unchanged.
func Refused(t *testing.T, list func() []string, why error, join func(context.Context) error) *member.JoinError {
	t.Helper()
	before, begin := list(), time.Now()
	err := join(Within(t, 2*time.Minute))
	assert.Less(t, time.Since(begin), time.Minute, "no wait heals it, so there was nothing to wait for")
	e := Unwritten(t, err, why)
	assert.Equal(t, before, list(), "the member list was changed")
	return e
}

// Unwritten checks that err matches why and reports an unchanged cluster.
func Unwritten(t *testing.T, err, why error) *member.JoinError {
	t.Helper()
	require.ErrorIs(t, err, why)
	var e *member.JoinError
	require.ErrorAs(t, err, &e)
	t.Log(e)
	assert.False(t, e.Changed, "it says that the cluster may have been changed")
	assert.Contains(t, e.Error(), "Cluster not changed")
	return e
}

// StartsNothing fails the test if a server is to be started.
func StartsNothing(t *testing.T) func(*member.Config) {
	return func(c *member.Config) {
		c.Start = func(context.Context, member.StartSpec) error {
			t.Error("the start hook was called")
			return nil
		}
	}
}
