package model

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/pace"
)

// stall is one run in which a call of the library is delayed, and the cluster changes at that moment.
// The methods that the link and the process call do nothing for a nil stall.
type stall struct {
	roundTrip time.Duration
	recurring map[string]time.Duration // the delay of every call whose name has this prefix
	at        int                      // the number of the delayed call, from 1; 0 for none
	length    time.Duration
	change    string    // a key of changes
	until     sentWrite // the run ends with this write, or some passes after it was due

	*clustertest.Cluster
	setUp
	actor *actor
	kill  func()

	mu        sync.Mutex
	calls     []string
	changed   time.Time
	left      int        // the calls that may still follow the stall
	unfit     cluster.ID // the member that a change has frozen or left behind
	promoted  cluster.ID // the learner that a change has promoted
	portHangs cluster.ID // the learner whose client port a change has blocked
	oneWay    cluster.ID // the voter whose peer port a change has closed
	urlTaken  bool
	writes    []sentWrite
	stale     map[int]time.Duration // by index of the premise: how long it had been false at a write
}

// setUp is what a stalledCall adds to the start state and to the usual hooks.
type setUp struct {
	hostURL    string     // the peer URL of the caller's host
	dead       cluster.ID // the member that is removed because it is down
	copied     cluster.ID // the member whose data has moved from the host foreign to the caller's
	addsVoter  bool
	hasAlive   bool
	hasFile    bool
	startFails bool
	clearsHost bool // the stop and the archive are tested instead of the requests
}

type sentWrite struct {
	op    clustertest.Op
	calls int // the calls before it
}

// run makes the call with the stall s, and returns s with the results.
func (c stalledCall) run(t *testing.T, s *stall) *stall {
	synctest.Test(t, func(t *testing.T) {
		st := newStage(singleActor(c.start, c.verb), false)
		st.stall, s.Cluster, s.actor, s.stale = s, st.cluster, st.actors[0], map[int]time.Duration{}
		s.hostURL = s.actor.url
		if c.prepare != nil {
			c.prepare(s)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 15*time.Minute)
		defer cancel()
		p := s.actor.newProcess(cancel)
		s.kill, s.left = p.die, s.until.calls-s.at+50
		s.actor.err = s.actor.verb.call(ctx, p)
		time.Sleep(time.Minute) // an abandoned hook may still be stalled
	})
	return s
}

// call counts a call. If it is the chosen one, it changes the cluster and waits. It reports false if ctx ends first.
func (s *stall) call(ctx context.Context, name string, limit time.Duration) bool {
	s.mu.Lock()
	s.calls = append(s.calls, name)
	chosen := len(s.calls) == s.at
	if chosen {
		s.changed, s.length = time.Now(), min(s.length, limit)
		changes[s.change](s)
	}
	if !s.changed.IsZero() && time.Since(s.changed) >= s.length {
		if s.left--; s.left == 0 {
			s.kill()
		}
	}
	s.mu.Unlock()
	for prefix, delay := range s.recurring {
		if strings.HasPrefix(name, prefix) {
			return pace.Sleep(ctx, delay)
		}
	}
	return !chosen || pace.Sleep(ctx, s.length)
}

// hook is call for the caller's own code, which may ignore its context.
func (s *stall) hook(name string) { s.call(context.Background(), name, time.Hour) }

func (s *stall) send(ctx context.Context, op clustertest.Op) {
	if s != nil && s.roundTrip > 0 && !slices.Contains(hooks, op) {
		pace.Sleep(ctx, s.roundTrip/2)
	}
}

// respond delays a response and reports whether it arrives. That is worse than a delayed request, which would see the change.
func (s *stall) respond(ctx context.Context, op clustertest.Op, from cluster.ID) bool {
	switch {
	case s == nil:
		return true
	case slices.Contains(hooks, op):
		s.hook(string(op))
		return true
	}
	const limit = 9800 * ms // just below WriteTimeout
	return s.call(ctx, fmt.Sprint(op, " ", from), limit) && (s.roundTrip == 0 || pace.Sleep(ctx, s.roundTrip/2))
}

// checkWrite records the premises that are false when a write reaches the server, whether or not etcd accepts it.
func (s *stall) checkWrite(op clustertest.Op, id cluster.ID) {
	if s == nil || !slices.ContainsFunc(premises, func(p premise) bool { return p.op == op }) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	m, listed := s.Member(id)
	if op == clustertest.OpPromote && !m.Learner { // the check for a ghost, which etcd always refuses
		return
	}
	s.writes = append(s.writes, sentWrite{op, len(s.calls)})
	for i, p := range premises {
		if p.op == op && (listed || id == 0) && !p.holds(s, m) {
			s.stale[i] = time.Since(s.changed)
		}
	}
	if op == s.until.op && !s.changed.IsZero() {
		s.kill()
	}
}
