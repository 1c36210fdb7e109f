package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/etcdjoin/etcdjoin/etcdtest"
)

const (
	emptyCluster   = "empty cluster"
	thousandWrites = "1,000 writes"
)

func ofSize(mib int) string { return fmt.Sprintf("%d MiB", mib) }

// The figures of a join. Each join has one of the two serving times.
const (
	promotionTime     = "from add to promotion"
	serveTime         = "time until it serves, without the publish wait"
	serveTimeWithWait = "time until it serves, with the publish wait"
)

// minRounds is the number of rounds that a goal for the time of a join needs.
const minRounds = 12

// snapshotIndex is a raft index at which the leader has compacted its log, so a joiner needs a snapshot.
const snapshotIndex = 12_000

// runtimeDefaults overrides etcdtest's GOMAXPROCS=1 and this program's environment.
var runtimeDefaults = []string{"GOMAXPROCS=", "GOGC=", "GOMEMLIMIT=", "GODEBUG="}

// start starts real etcd processes as in production: with fsync, and with the defaults of Go's runtime.
// README.md lists the settings that still differ from etcd's defaults.
func (b *bench) start(n int, opts ...etcdtest.Option) *etcdtest.Cluster {
	return etcdtest.Start(b, n, append(opts, etcdtest.WithVersion(b.etcd), etcdtest.WithFsync(), etcdtest.WithEnv(runtimeDefaults...))...)
}

// startToReuse starts a cluster that accepts a removal or an add right after a promotion.
// By default, etcd requires five seconds of connection to all voters. That rule has no effect
// on the requests of a measured call.
func (b *bench) startToReuse(n int, opts ...etcdtest.Option) *etcdtest.Cluster {
	return b.start(n, append(opts, etcdtest.WithArgs("--strict-reconfig-check=false"))...)
}

// compared lists the methods that run in every round.
var compared = []method{ours, kubeadm, safe}

// inTurn returns the order of the methods in a round. Each round begins with another one.
func inTurn(round int, methods ...method) []method {
	first := round % len(methods)
	return slices.Concat(methods[first:], methods[:first])
}

func runEmpty(b *bench) {
	b.roundsOnNewClusters(emptyCluster, b.rounds(minRounds, 20), func(*etcdtest.Cluster) {})
}

// runSmall has an odd number of rounds, so that the median is never the mean of a join with the publish wait and one without it.
func runSmall(b *bench) { b.roundsOnNewClusters(thousandWrites, b.rounds(1, 9), putThousandWrites) }

func putThousandWrites(c *etcdtest.Cluster) { c.PutIndex(1000) }

// roundsOnNewClusters starts a new cluster for each join, which is faster than removing the joiner.
// Adding a voter directly blocks writes for nine seconds, so that method gets only three rounds.
func (b *bench) roundsOnNewClusters(scenario string, rounds int, loadData func(*etcdtest.Cluster)) {
	for round := range rounds {
		methods := inTurn(round, compared...)
		if round < 3 {
			methods = append(methods, old)
		}
		for _, w := range methods {
			b.apart(func(b *bench) {
				c := b.start(1)
				loadData(c)
				b.join(scenario, w, c, b.newHost(c, c.NewServer("joiner")))
			})
		}
	}
}

// runData loads the data once, because a join and a removal leave it unchanged. It discards the
// first join, which is slower because the data has just been written.
func runData(b *bench, mib int) {
	c := b.startToReuse(1)
	c.PutMiB(mib)
	c.PutIndex(snapshotIndex)
	discarded := &bench{options: b.options, session: b.session, result: &result{}}
	discarded.joinAndLeave(ofSize(mib), safe, c)
	for round := range b.rounds(3, minRounds) {
		for _, w := range inTurn(round, compared...) {
			b.joinAndLeave(ofSize(mib), w, c)
		}
	}
}

// joinAndLeave measures a join and then removes the new member.
func (b *bench) joinAndLeave(scenario string, w method, c *etcdtest.Cluster) {
	h := b.newHost(c, c.NewServer("joiner"))
	b.join(scenario, w, c, h)
	b.leave(c, h)
}

// An outcome describes a join that has ended.
type outcome struct {
	failed bool
	serves time.Duration // the time from the call until the member served; 0 without a new member
	waited bool          // whether the join had the publish wait
}

// join measures one join of a nearby caller.
func (b *bench) join(scenario string, w method, c *etcdtest.Cluster, h *host) outcome {
	return b.joinFrom(scenario, w, nearby(c), h)
}

// joinFrom measures one join. Failures of the other methods are counted in the result.
func (b *bench) joinFrom(scenario string, w method, from caller, h *host) outcome {
	ctx, cancel := context.WithTimeout(b.Context(), 5*time.Minute)
	defer cancel()
	m, err := w.join(ctx, from, h)
	if err == nil && m.promoted.IsZero() {
		return outcome{}
	}
	if err == nil && m.serving.IsZero() {
		err = awaitServing(ctx, from.cluster, h.address)
		m.serving = time.Now()
	}
	if err != nil {
		b.lost(scenario, w, err)
		return outcome{failed: true}
	}
	serves, what, waited := m.serving.Sub(m.called), serveTime, publishWaits(h.log()) > 0
	if waited {
		what = serveTimeWithWait
	}
	b.result.add(scenario, what, "ms", w, ms(serves))
	b.result.add(scenario, promotionTime, "ms", w, ms(m.promoted.Sub(m.added)))
	return outcome{serves: serves, waited: waited}
}

// newJoiner returns a host with its data in memory if the machine allows that. On the voters' disk, its
// snapshot would delay their log, which cannot happen between two hosts.
func (b *bench) newJoiner(c *etcdtest.Cluster) *host {
	s := c.NewServer("joiner")
	if dir, err := os.MkdirTemp("/dev/shm", "etcdjoin-bench-"); err == nil {
		b.Cleanup(func() { _ = os.RemoveAll(dir) })
		s.Dir = filepath.Join(dir, "data")
	}
	return b.newHost(c, s)
}

// lost counts a failed join. A failure of this library ends the scenario.
func (b *bench) lost(scenario string, w method, err error) {
	if w.name == ours.name || w.name == unsealed.name || b.Context().Err() != nil {
		b.Fatalf("%s, %s: %w", scenario, w.name, err)
	}
	b.result.Lost = append(b.result.Lost, fmt.Sprintf("%s, %s: %v", scenario, w.name, err))
}

// leave removes a member and its server.
func (b *bench) leave(c *etcdtest.Cluster, h *host) {
	ctx, cancel := context.WithTimeout(b.Context(), 2*time.Minute)
	defer cancel()
	for b.removed(ctx, c.Client(), h.address.PeerURL) != nil { // a voter that is still catching up can delay the removal
		if ctx.Err() != nil {
			b.Fatalf("the joiner could not be removed again: %w", context.Cause(ctx))
		}
		time.Sleep(100 * time.Millisecond)
	}
	b.must(h.kill())
	h.address.Wipe()
	for ctx.Err() == nil && !takesWrites(ctx, c.Client()) { // an election must finish before the next measurement
	}
}

func takesWrites(ctx context.Context, cli *clientv3.Client) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	_, err := cli.Put(ctx, "bench/ready", "")
	return err == nil
}

func (b *bench) removed(ctx context.Context, cli *clientv3.Client, peerURL string) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	list, err := cli.MemberList(ctx)
	if err != nil {
		return err
	}
	for _, m := range list.Members {
		if slices.Contains(m.PeerURLs, peerURL) {
			_, err = cli.MemberRemove(ctx, m.ID)
		}
	}
	return err
}

func ms(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }
