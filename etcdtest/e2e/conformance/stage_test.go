package conformance_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

// A world is a cluster with its machines and its client. It is either the fake under virtual time
// or real processes.
type world interface {
	cluster.Client
	upgradedWorld
	reportedVersion() version.Version // the version that the servers report
	voters() []machine                // the initial voters
	machine() machine                 // a new machine outside the cluster
	put(leader cluster.Target, n int) error
	snapshots()     // makes later joiners receive a snapshot
	cut(machine)    // blocks its peer traffic in both directions; needs links
	shut(machine)   // blocks only its incoming peer connections
	repair(machine) // ends cut and shut
}

// A machine has its URLs and a disk, and runs one server at a time.
type machine interface {
	name() string
	peerURL() string
	clientURL() string
	metricsURL() string
	start(member.StartSpec) error
	restart() error
	kill()
	pause()
	resume()
	exit() (code int, ended bool)
}

const (
	enough  = 20 * time.Second // for a request that should get a response
	scarce  = time.Second      // for a request that should time out
	each    = 2 * time.Second  // for the first attempts of a retried request
	patient = 2 * time.Minute  // until a state is reached
	often   = 20 * time.Millisecond
	healthy = 5 * time.Second // etcd's HealthInterval
)

// refusedWords identifies a closed port. gRPC keeps only the text of the error.
const refusedWords = "connection refused"

// stage combines the test and the cluster of one case.
type stage struct {
	*testing.T
	world
}

// barrier commits a barrier and returns only the error.
func (s *stage) barrier(ctx context.Context, via cluster.Target) error {
	_, err := s.Barrier(ctx, via)
	return err
}

func (s *stage) can(a version.Ability) bool { return s.reportedVersion().Can(a) }

// until tries again until there is no error; the last one fails the case.
func (s *stage) until(what string, try func(context.Context) error) {
	s.Helper()
	for began := time.Now(); ; time.Sleep(often) {
		ctx, cancel := context.WithTimeout(s.Context(), max(each, time.Since(began)/2))
		err := try(ctx)
		cancel()
		if err == nil {
			return
		}
		if time.Since(began) > patient {
			require.NoError(s, err, what)
		}
	}
}

func (s *stage) untilTrue(what string, try func(context.Context) bool) {
	s.Helper()
	s.until(what, func(ctx context.Context) error {
		if !try(ctx) {
			return errors.New("not so")
		}
		return nil
	})
}

// soon returns the context for a request that should get a response. Use briefly if it should time
// out.
func (s *stage) soon() context.Context { return kit.Within(s.T, enough) }

func (s *stage) briefly() context.Context { return kit.Within(s.T, scarce) }

// at returns a target with the URLs in the member list. behind uses the machine's real URLs.
func at(e cluster.Member) cluster.Target { return cluster.Target{Member: e} }

func behind(m machine, e cluster.Member) cluster.Target {
	e.PeerURLs, e.ClientURLs = []string{m.peerURL()}, []string{m.clientURL()}
	return cluster.Target{Member: e}
}

var own cluster.Target // the endpoints of the caller's client

// list returns the member list and retries on errors.
func (s *stage) list() []cluster.Member {
	s.Helper()
	var l cluster.List
	s.until("a member list", func(ctx context.Context) (err error) {
		l, err = s.List(ctx, own)
		return err
	})
	return l.Members
}

func (s *stage) entry(m machine) cluster.Member {
	s.Helper()
	e, ok := entryOf(s.list(), m)
	require.True(s, ok, "%s is not in the list", m.name())
	return e
}

func entryOf(list []cluster.Member, m machine) (cluster.Member, bool) {
	for _, e := range list {
		if slices.Contains(e.PeerURLs, m.peerURL()) {
			return e, true
		}
	}
	return cluster.Member{}, false
}

func byID(list []cluster.Member, id cluster.ID) (cluster.Member, bool) {
	i := slices.IndexFunc(list, func(e cluster.Member) bool { return e.ID == id })
	if i < 0 {
		return cluster.Member{}, false
	}
	return list[i], true
}

// leader waits for a leader and returns it.
func (s *stage) leader() cluster.Target {
	s.Helper()
	var leader cluster.Target
	s.until("a leader", func(ctx context.Context) error {
		l, err := s.List(ctx, own)
		if err != nil {
			return err
		}
		st, err := s.Status(ctx, own)
		if err != nil {
			return err
		}
		e, ok := byID(l.Members, st.Leader)
		if leader = at(e); !ok {
			return fmt.Errorf("leader %s is not in the list", st.Leader)
		}
		return nil
	})
	return leader
}

// leaderAndFollowers returns the current leader and the other initial voters.
func (s *stage) leaderAndFollowers() (leader cluster.Target, followers []cluster.Target) {
	s.Helper()
	leader = s.leader()
	for _, m := range s.voters() {
		if e := s.entry(m); e.ID != leader.ID {
			followers = append(followers, at(e))
		}
	}
	return leader, followers
}

// host is the founding voter's machine.
func (s *stage) host(t cluster.Target) machine {
	for _, m := range s.voters() {
		if slices.Contains(t.PeerURLs, m.peerURL()) {
			return m
		}
	}
	s.Fatalf("no machine of %s", t)
	return nil
}

// awaitNextChange waits until raft accepts another membership change. Before 3.6, etcd responds
// too early and drops a change that follows immediately (etcd #15528).
func (s *stage) awaitNextChange() {
	if !s.can(version.ChangesBackToBack) {
		time.Sleep(150 * time.Millisecond)
	}
}

// These helpers send membership changes to the leader.

func (s *stage) add(urls ...string) (cluster.Member, error) { return s.addAs(true, urls...) }

func (s *stage) addVoter(urls ...string) (cluster.Member, error) { return s.addAs(false, urls...) }

func (s *stage) addAs(learner bool, urls ...string) (cluster.Member, error) {
	s.Helper()
	s.awaitNextChange()
	return s.Add(s.soon(), s.leader(), urls, learner)
}

func (s *stage) promote(id cluster.ID) error {
	s.Helper()
	s.awaitNextChange()
	return s.Promote(s.soon(), s.leader(), id)
}

func (s *stage) remove(id cluster.ID) error {
	s.Helper()
	s.awaitNextChange()
	return s.Remove(s.soon(), s.leader(), id)
}

func (s *stage) update(id cluster.ID, urls ...string) error {
	s.Helper()
	s.awaitNextChange()
	return s.Update(s.soon(), s.leader(), id, urls)
}

// added adds a learner or voter, and retries until the servers have been connected for long enough.
func (s *stage) added(learner bool, m machine) cluster.Member {
	s.Helper()
	var e cluster.Member
	for end := time.Now().Add(patient); ; time.Sleep(5 * often) {
		var err error
		e, err = s.addAs(learner, m.peerURL())
		if !errors.Is(err, rpctypes.ErrUnhealthy) || time.Now().After(end) {
			require.NoError(s, err)
			return e
		}
	}
}

func (s *stage) learner(m machine) cluster.Member { s.Helper(); return s.added(true, m) }

// settled waits until all voters have been connected for long enough for an add.
func (s *stage) settled() {
	s.Helper()
	require.NoError(s, s.remove(s.learner(s.machine()).ID))
}

// runs starts the machine as a member of the list, with or without a quorum.
func (s *stage) runs(m machine, e cluster.Member) {
	s.Helper()
	var l cluster.List
	s.untilTrue("who is asked lists "+e.ID.String(), func(ctx context.Context) bool { // this server may be behind the leader
		var err error
		l, err = s.ListAt(ctx, own)
		return err == nil && slices.ContainsFunc(l.Members, func(m cluster.Member) bool { return m.ID == e.ID })
	})
	var initial []string
	for _, other := range l.Members {
		name := other.Name
		switch {
		case other.ID == e.ID:
			name = m.name()
		case name == "":
			name = "unstarted-" + other.ID.String()
		}
		for _, u := range other.PeerURLs {
			initial = append(initial, name+"="+u)
		}
	}
	require.NoError(s, m.start(member.StartSpec{
		Name: m.name(), MemberID: e.ID, ClusterID: l.ClusterID,
		PeerURLs: []string{m.peerURL()}, InitialCluster: strings.Join(initial, ","),
	}))
}

// caughtUp waits until a linearizable read through m succeeds.
func (s *stage) caughtUp(m machine, e cluster.Member) {
	s.Helper()
	t := behind(m, e)
	t.MetricsURL = m.metricsURL()
	s.until(m.name()+" has caught up", func(ctx context.Context) error {
		_, err := s.Read(ctx, t)
		return err
	})
}

func (s *stage) serving(m machine, e cluster.Member) {
	s.Helper()
	s.until(m.name()+" serves", func(ctx context.Context) error {
		_, err := s.Status(ctx, behind(m, e))
		return err
	})
}

// joined adds and starts a learner, waits until it serves, and returns its member entry.
func (s *stage) joined(m machine) cluster.Member {
	s.Helper()
	e := s.learner(m)
	s.runs(m, e)
	s.caughtUp(m, e)
	s.serving(m, e)
	return s.entry(m)
}

// gone removes a learner, and ends its server.
func (s *stage) gone(m machine, e cluster.Member) {
	s.Helper()
	require.NoError(s, s.remove(e.ID))
	m.kill()
}

// writes writes so many entries that etcd refuses to promote a learner that misses them.
func (s *stage) writes() {
	s.Helper()
	leader := s.leader()
	st, err := s.Status(s.soon(), leader)
	require.NoError(s, err)
	require.NoError(s, s.put(leader, int(st.Index)/4+20))
}

// exits waits until the server has ended by itself, and returns its exit code.
func (s *stage) exits(m machine) (code int) {
	s.Helper()
	s.untilTrue(m.name()+" exits", func(context.Context) (ended bool) {
		code, ended = m.exit()
		return ended
	})
	return code
}

// leads transfers leadership and retries. A voter ignores the transfer until it has applied the
// last membership change, and the request then times out.
func (s *stage) leads(leader, to cluster.Target) {
	s.Helper()
	s.until("leadership has moved", func(ctx context.Context) error {
		st, err := s.Status(ctx, to)
		if err == nil && st.Leader == to.ID {
			return nil
		}
		err = s.MoveLeader(ctx, leader, to.ID)
		if err != nil && !errors.Is(err, rpctypes.ErrNotLeader) {
			s.stalled(err)
		}
		return err
	})
	assert.Equal(s, to.ID, s.leader().ID)
}

// closed waits until the member's client port refuses connections.
func (s *stage) closed(e cluster.Member) {
	s.Helper()
	s.untilTrue("the port is shut", func(ctx context.Context) bool {
		_, err := s.Status(ctx, at(e))
		return err != nil && strings.Contains(err.Error(), refusedWords)
	})
}

// These helpers check the result of a request. etcd's errors are compared with errors.Is.

func (s *stage) refuses(want, got error, what ...any) {
	s.Helper()
	assert.ErrorIs(s, got, want, what...)
}

// unanswered checks that err is a timeout.
func (s *stage) unanswered(err error, what ...any) {
	s.Helper()
	assert.ErrorIs(s, err, context.DeadlineExceeded, what...)
}

// unreachable checks that the connection was refused.
func (s *stage) unreachable(err error, what ...any) {
	s.Helper()
	assert.ErrorContains(s, err, refusedWords, what...)
}

// stalled checks that err fits a missing quorum: a timeout or ErrNoLeader. The server's timeout can
// expire just before the client's.
func (s *stage) stalled(err error, what ...any) {
	s.Helper()
	require.Error(s, err, what...)
	for _, word := range []error{
		rpctypes.ErrNoLeader, rpctypes.ErrTimeout, rpctypes.ErrTimeoutDueToLeaderFail,
		rpctypes.ErrTimeoutDueToConnectionLost, context.DeadlineExceeded,
	} {
		if errors.Is(err, word) {
			return
		}
	}
	assert.ErrorContains(s, err, context.DeadlineExceeded.Error(), what...)
}

// errForLearner is the client-side error for a request that learners reject.
var errForLearner = rpctypes.Error(rpctypes.ErrGRPCNotSupportedForLearner)
