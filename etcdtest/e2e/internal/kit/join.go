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

// StartHook starts s as the library says.
func StartHook(s *etcdtest.Server) func(context.Context, member.StartSpec) error {
	return func(_ context.Context, spec member.StartSpec) error { return s.Start(spec.InitialCluster) }
}

// Config is the least a test needs: a start hook, events in the test's log, and the time that
// a read may take on a busy machine, which would else never let a learner vote.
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

// LogEvents keeps the events and shows them at the end of the test, so that what a
// failed one says first is why it failed.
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

// JoinLearner joins s by the learner's way, with the config changed as wanted.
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

// Within bounds a test's call. A minute or more is for what ends by itself long before, but on
// a busy machine: that has three times as long.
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

// CheckWrites stops the writers: none of their writes failed, none is lost.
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

// ReadsThrough waits for a linearizable read through the member. The leader has heard by then
// which entries it has, and misses them if they are lost; on a busy machine it may not
// have for a while.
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

// Calm are voters that do not miss their leader for a second on a busy machine: for tests in
// which an election is a failure, or another leader is.
var Calm = etcdtest.WithElectionTimeout(5 * time.Second)

// Unhurried is for a join with a short StallTimeout, which is then for what the test is about:
// the start hook returns once the learner reads.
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

// UntilTold is a context that ends so long after a join has told that it waits for this reason,
// whenever that comes, and what has the join's config tell.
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

// TakesWrites checks that a write is done within a minute. The first may meet an election.
func TakesWrites(t *testing.T, c *etcdtest.Cluster) {
	t.Helper()
	TakesWritesFrom(t, c.Client())
}

// TakesWritesFrom is the same for a client of other members than the first voters.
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

// Way makes the joiner of one of the two ways into a cluster.
type Way func(cluster.Client, string, member.Config) (member.Joiner, error)

func TheLearnersWay(c cluster.Client, name string, cfg member.Config) (member.Joiner, error) {
	return learner.NewJoiner(c, name, cfg)
}

func TheOldWay(c cluster.Client, name string, cfg member.Config) (member.Joiner, error) {
	return member.NewVotingJoiner(c, name, cfg)
}

// JoinBy joins s one way or the other, through any client.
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

// Entries is the member list in words, as this client has it.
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

// Refused checks that a join ended for this reason, long before the two minutes
// it had, and that nothing was written or started for it.
func Refused(t *testing.T, list func() []string, why error, join func(context.Context) error) *member.JoinError {
	t.Helper()
	before, begin := list(), time.Now()
	err := join(Within(t, 2*time.Minute))
	assert.Less(t, time.Since(begin), time.Minute, "no wait heals it, so there was nothing to wait for")
	e := Unwritten(t, err, why)
	assert.Equal(t, before, list(), "the member list was changed")
	return e
}

// Unwritten checks that a join ended for this reason and says that it wrote nothing.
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
