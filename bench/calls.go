package main

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
)

// The figures of a call.
const (
	callTime  = "time of the call"
	callWaits = "calls with the publish wait"
	downtime  = "downtime of the voter"
	callStall = "longest write stall in the call"
)

const callTimeout = 5 * time.Minute

// A call is an operation that is measured with the library and with the baseline.
type call struct {
	title   string
	rounds  int
	measure measurement
}

type measurement func(s *site, ctx context.Context, title string, w method)

// calls has the replacements last, because the baseline's new hosts lack the file that a restart needs.
var calls = []call{
	{"Join at boot, etcd running", 5, (*site).boot},
	{"Join at boot, etcd stopped", 3, (*site).bootStopped},
	{"Restart of one voter", 5, (*site).restartOne},
	{"Restart of three at once", 2, (*site).restartAll},
	{"Replace of a running voter", 1, (*site).replace},
	{"Replace of a dead voter", 1, (*site).replaceDead},
	{"rejoin after a wipe", 1, (*site).rejoin},
}

// callsUnderWrites has the calls that stop or remove a running voter.
var callsUnderWrites = []call{
	{"Restart of a follower", 3, (*site).restartOne},
	{"Restart of the leader", 3, asLeader((*site).restartOne)},
	{"Leave of a follower", 3, (*site).leaveOne},
	{"Leave of the leader", 3, asLeader((*site).leaveOne)},
	{"Replace of a follower", 3, (*site).replace},
	{"Replace of the leader", 3, asLeader((*site).replace)},
}

func runCalls(b *bench) { b.foundAndMeasure(calls) }

// foundAndMeasure also measures the founding, which has no large variant because a new cluster has no data.
func (b *bench) foundAndMeasure(measured []call) {
	for round := range b.rounds(1, 7) {
		for _, w := range inTurn(round, ours, unchecked) {
			b.apart(func(b *bench) { b.found(w) })
		}
	}
	b.newSite(thousandWrites, putThousandWrites).measure(measured)
}

func runLargeCalls(b *bench) {
	b.newSite(ofSize(b.largest), func(c *etcdtest.Cluster) {
		c.PutMiB(b.largest)
		c.PutIndex(snapshotIndex)
	}).measure(calls)
}

func runCallsUnderWrites(b *bench) { b.measureUnderWrites(smallKeys, putSmallKeys, callsUnderWrites) }

func (b *bench) measureUnderWrites(size string, loadData func(*etcdtest.Cluster), measured []call) {
	s := b.newSite(size, loadData)
	s.written = true
	s.measure(measured)
}

// asLeader makes the method's host the leader before it is measured.
func asLeader(measure measurement) measurement {
	return func(s *site, ctx context.Context, title string, w method) {
		s.moveLeader(ctx, s.hosts[follower(w)])
		measure(s, ctx, title, w)
	}
}

func (s *site) measure(measured []call) {
	for _, c := range measured {
		for round := range s.rounds(1, c.rounds) {
			for _, w := range inTurn(round, ours, unchecked) {
				ctx, cancel := context.WithTimeout(s.Context(), callTimeout)
				s.settle(ctx)
				c.measure(s, ctx, c.title, w)
				s.settle(ctx)
				cancel()
			}
		}
	}
}

func (b *bench) found(w method) {
	ctx, cancel := context.WithTimeout(b.Context(), callTimeout)
	defer cancel()
	s := &site{bench: b, size: emptyCluster, servers: b.start(0)}
	s.hosts = []*host{s.another(), s.another(), s.another()} // the library checks that none of them has a cluster
	h := s.hosts[0]
	s.timed("founding", w, func() error {
		if w.name == unchecked.name {
			return foundUnchecked(ctx, h)
		}
		return s.dialed(func(client cluster.Client) error {
			_, err := manifest.Founding{Name: h.address.Name, PeerURLs: h.address.PeerURLs(), Known: client}.Ensure(ctx, h.config())
			return err
		})
	})
}

func (s *site) boot(ctx context.Context, title string, w method) {
	h := s.hosts[follower(w)]
	s.timed(title, w, func() error {
		if w.name == unchecked.name {
			return bootUnchecked(ctx, h)
		}
		return s.joinOn(ctx, h)
	})
}

func (s *site) bootStopped(ctx context.Context, title string, w method) {
	s.must(s.hosts[follower(w)].process.Stop(ctx))
	s.boot(ctx, title, w)
}

// uptime precedes each restart. etcd needs a second to exit, but often less if a server has only just started.
// That would favour the baseline, which has no checks before its stop.
const uptime = 3 * time.Second

func (s *site) restartOne(ctx context.Context, title string, w method) {
	time.Sleep(uptime)
	h := s.hosts[follower(w)]
	down := longestOutage(ctx, h.serves, func() { s.restart(ctx, title, w, h) })
	s.must(context.Cause(ctx))
	s.result.add(s.row(title), downtime, "ms", w, ms(down))
}

func (s *site) restartAll(ctx context.Context, title string, w method) {
	time.Sleep(uptime)
	s.restart(ctx, title, w, s.hosts...)
}

func (s *site) restart(ctx context.Context, title string, w method, hosts ...*host) {
	s.timed(title, w, func() error {
		if w.name == unchecked.name {
			return restartUnchecked(ctx, hosts...)
		}
		errs := make([]error, len(hosts))
		var wg sync.WaitGroup
		for i, h := range hosts {
			wg.Go(func() {
				errs[i] = withJoiner(s, h, func(j *learner.LearnerJoiner) (member.Result, error) { return j.Restart(ctx, h.address.PeerURL) })
			})
		}
		wg.Wait()
		return errors.Join(errs...)
	})
}

// leaveOne removes the method's follower. A new host joins after the measurement.
func (s *site) leaveOne(ctx context.Context, title string, w method) {
	h := s.hosts[follower(w)]
	id := s.id(ctx, h)
	s.timed(title, w, func() error {
		if w.name == unchecked.name {
			return s.leaveUnchecked(ctx, id, h)
		}
		return withJoiner(s, h, func(j *learner.LearnerJoiner) (any, error) { return nil, j.Leave(ctx) })
	})
	s.wipe(ctx, h)
	s.hosts[follower(w)] = s.another()
	s.must(s.joinOn(ctx, s.hosts[follower(w)]))
}

// replace replaces the method's follower with a new host. It stops the old server after the measurement.
func (s *site) replace(ctx context.Context, title string, w method) {
	old, h := s.hosts[follower(w)], s.another()
	id := s.id(ctx, old)
	s.hosts[follower(w)] = h
	s.timed(title, w, func() error {
		if w.name == unchecked.name {
			return s.replaceUnchecked(ctx, id, old, h)
		}
		return withJoiner(s, h, func(j *learner.LearnerJoiner) (member.Replacement, error) {
			return j.Replace(ctx, id, h.address.PeerURL)
		})
	})
	s.wipe(ctx, old)
}

func (s *site) replaceDead(ctx context.Context, title string, w method) {
	s.wipe(ctx, s.hosts[follower(w)])
	s.replace(ctx, title, w)
}

func (s *site) rejoin(ctx context.Context, title string, w method) {
	h := s.hosts[follower(w)]
	id := s.id(ctx, h)
	s.wipe(ctx, h)
	s.timed(title, w, func() error {
		if w.name == unchecked.name {
			return s.replaceUnchecked(ctx, id, h, h)
		}
		return s.joinOn(ctx, h)
	})
}
