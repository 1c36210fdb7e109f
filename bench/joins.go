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

const emptyCluster = "empty cluster"

func ofSize(mib int) string { return fmt.Sprintf("%d MiB", mib) }

// The figures of a join.
const (
	promotionTime = "from add to promotion"
	serveTime     = "from the call until it serves"

	failedJoins = "joins that failed"
)

// snapshotIndex is a raft index at which the leader has compacted its log, so a joiner needs a snapshot.
const snapshotIndex = 12_000

// start starts real etcd processes with fsync enabled, as in production.
func (b *bench) start(n int, opts ...etcdtest.Option) *etcdtest.Cluster {
	return etcdtest.Start(b, n, append(opts, etcdtest.WithVersion(b.etcd), etcdtest.WithFsync())...)
}

// startToReuse starts a cluster that accepts a removal or an add right after a promotion.
// By default, etcd requires five seconds of connection to all voters. That rule has no effect
// on the measured join, which starts with one voter.
func (b *bench) startToReuse(n int, opts ...etcdtest.Option) *etcdtest.Cluster {
	return b.start(n, append(opts, etcdtest.WithArgs("--strict-reconfig-check=false"))...)
}

// runEmpty starts a new cluster for each join, which is faster than removing the joiner.
// Adding a voter directly blocks writes for nine seconds, so that method gets only two rounds.
func runEmpty(b *bench) {
	methods := []method{ours, kubeadm, safe, old}
	for round := range b.rounds(9, 30) {
		if round == 2 {
			methods = methods[:len(methods)-1]
		}
		for _, w := range methods {
			b.apart(func(b *bench) {
				c := b.start(1)
				b.join(emptyCluster, w, c, c.NewServer("joiner"))
			})
		}
	}
}

// runData discards the first join, which is slower because the data has just been written. Each
// round begins with another method.
func runData(b *bench) {
	for _, mib := range b.sizes {
		b.apart(func(b *bench) {
			c := b.startToReuse(1)
			c.PutMiB(mib)
			c.PutIndex(snapshotIndex)
			warmUp := &bench{options: b.options, session: b.session, report: &report{}}
			warmUp.joinAndLeave(ofSize(mib), safe, c)
			methods := []method{ours, kubeadm, safe}
			for round := range b.rounds(3, len(methods)) {
				for i := range methods {
					b.joinAndLeave(ofSize(mib), methods[(round+i)%len(methods)], c)
				}
			}
		})
	}
}

// runLink throttles both directions, because a learner also connects to the leader.
func runLink(b *bench) {
	c := b.startToReuse(1, etcdtest.WithLinks())
	c.PutMiB(64)
	c.PutIndex(snapshotIndex)
	const rate = 2 << 20
	c.Servers()[0].Link().Throttle(rate)
	for range b.rounds(1, 1) { // a round takes almost four minutes
		for _, w := range []method{ours, kubeadm, safe} {
			s := c.NewServer("joiner")
			s.Link().Throttle(rate)
			b.join("64 MiB at 2 MiB/s", w, c, s)
			b.leave(c, s)
		}
	}
}

// joinAndLeave measures a join and then removes the new member.
func (b *bench) joinAndLeave(scenario string, w method, c *etcdtest.Cluster) {
	s := c.NewServer("joiner")
	b.join(scenario, w, c, s)
	b.leave(c, s)
}

// join measures one join. Failures of the other methods are counted as a figure.
func (b *bench) join(scenario string, w method, c *etcdtest.Cluster, s *etcdtest.Server) {
	ctx, cancel := context.WithTimeout(b.Context(), 10*time.Minute)
	defer cancel()
	m, err := w.join(ctx, c, s)
	if err == nil && !m.promoted.IsZero() && m.serving.IsZero() {
		err = awaitServing(ctx, c, s)
		m.serving = time.Now()
	}
	switch {
	case err != nil:
		b.lost(scenario, w, err)
	case !m.promoted.IsZero():
		b.report.add(scenario, serveTime, "ms", w, ms(m.serving.Sub(m.called)))
		b.report.add(scenario, promotionTime, "ms", w, ms(m.promoted.Sub(m.added)))
	}
}

// newJoiner returns a server with its data in memory if the machine allows that. On the voters' disk, its
// snapshot would delay their log, which cannot happen between two hosts.
func (b *bench) newJoiner(c *etcdtest.Cluster) *etcdtest.Server {
	s := c.NewServer("joiner")
	if dir, err := os.MkdirTemp("/dev/shm", "etcdjoin-bench-"); err == nil {
		b.Cleanup(func() { s.Kill(); _ = os.RemoveAll(dir) })
		s.Dir = filepath.Join(dir, "data")
	}
	return s
}

// lost counts a failed join. A failure of this library ends the scenario.
func (b *bench) lost(scenario string, w method, err error) {
	if w.name == ours.name || b.Context().Err() != nil {
		b.Fatalf("%s, %s: %w", scenario, w.name, err)
	}
	b.report.add(scenario, failedJoins, "", w, 1)
	b.report.Lost = append(b.report.Lost, fmt.Sprintf("%s, %s: %v", scenario, w.name, err))
}

// leave removes a member and its server.
func (b *bench) leave(c *etcdtest.Cluster, s *etcdtest.Server) {
	ctx, cancel := context.WithTimeout(b.Context(), 2*time.Minute)
	defer cancel()
	for b.removed(ctx, c.Client(), s.PeerURL) != nil { // a voter that is still catching up can delay the removal
		if ctx.Err() != nil {
			b.Fatalf("the joiner could not be removed again: %w", context.Cause(ctx))
		}
		time.Sleep(100 * time.Millisecond)
	}
	s.Kill()
	s.Wipe()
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
