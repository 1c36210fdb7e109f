package model

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"pgregory.net/rapid"

	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/member"
)

// schedule is one generated test case.
type schedule struct {
	seed            uint64
	start           string
	verbs           []string // the operation of each actor (simulated caller)
	urls            []int    // each actor's index into actorURLs
	failures        []failure
	timeout         time.Duration // time limit of each operation
	policy          decide.OnFailure
	evicts          string        // the conflict that allows an eviction: "name" or "slot"
	mayPromoteDelay time.Duration // duration of the MayPromote hook
	observeDelay    time.Duration // duration of Observe for a Promoting event
	alsoVoter       bool          // the value of Config.AlsoVoter
	inPlace         bool          // a replacement keeps the host of its old member, if the start has rivals
	apart           time.Duration // time between the starts of two actors
}

// failure is a fault at an actor's nth call of op, or an accident (a machine failure or a change by another
// client) at a given time.
type failure struct {
	actor int
	op    clustertest.Op
	nth   int
	after time.Duration // start time of an accident; op is then empty
	what  string
}

func (m failure) String() string {
	if m.op == "" {
		return fmt.Sprintf("%s after %s", m.what, m.after)
	}
	return fmt.Sprintf("%s %d of %d: %s", m.op, m.nth, m.actor, m.what)
}

func (s schedule) String() string {
	return fmt.Sprintf("seed %d: %s; %s at %v, %s apart, within %s, on failure %q, evicts %q, also voter %t, in place %t, hooks take %s and %s; %v",
		s.seed, s.start, strings.Join(s.verbs, " and "), s.urls, s.apart, s.timeout, s.policy, s.evicts, s.alsoVoter, s.inPlace, s.mayPromoteDelay, s.observeDelay, s.failures)
}

// singleActor returns a schedule with one actor and no failures.
func singleActor(start, verb string) schedule {
	return schedule{seed: 1, start: start, verbs: []string{verb}, urls: []int{0}, timeout: 3 * time.Minute}
}

var schedules = rapid.Custom(draw)

// draw generates a schedule. Each uses a subset of the faults and calls, because with all of them
// operations rarely reach their later stages.
func draw(t *rapid.T) schedule {
	s := schedule{seed: rapid.Uint64().Draw(t, ""), start: pick(t, keys(starts)), timeout: 3 * time.Minute}
	if oneIn(t, 2) { // favours the common initial clusters
		s.start = pick(t, []string{"one voter", "three voters", "three voters", "five voters"})
	}
	for i := range 1 + below(t, 3) {
		v := "join"
		if i > 0 || !starts[s.start].down && oneIn(t, 2) {
			v = pick(t, verbs).name
		}
		s.verbs, s.urls = append(s.verbs, v), append(s.urls, i)
		if i > 0 && oneIn(t, 6) {
			s.urls[i] = 0 // two programs on one host
		}
	}
	if starts[s.start].rivals && oneIn(t, 2) {
		s.verbs, s.urls = []string{pick(t, removingVerbs), pick(t, removingVerbs)}, []int{0, 1}
		s.alsoVoter, s.inPlace = true, oneIn(t, 2)
		// Simultaneous callers compete for the lock. A later caller finds it free, but has an old member list.
		s.apart = time.Duration(seededRandom(s.seed)%2) * time.Second
	} else if slices.ContainsFunc(s.verbs, func(name string) bool { return verbNamed(name).aborts() }) {
		s.alsoVoter = oneIn(t, 3)
	}
	if v := starts[s.start].verb; v != "" && oneIn(t, 2) {
		s.verbs[0] = v
	}
	if oneIn(t, 20) {
		s.failures = append(s.failures, failure{what: reusedEndpoint}) // before the first request
	}
	if moved := starts[s.start].moved; moved > 0 {
		s.verbs, s.urls = nil, nil
		for i := range moved {
			s.verbs, s.urls = append(s.verbs, pick(t, []string{"join", "join by steps", "add, then join"})), append(s.urls, i)
		}
	}
	if oneIn(t, 3) {
		s.timeout = upTo(t, 300*time.Millisecond)
	}
	s.policy = pick(t, []decide.OnFailure{member.UndoUnstarted, member.UndoUnstarted, member.Keep, member.Undo})
	s.evicts = pick(t, []string{"", "name", "slot", "name and slot"})
	if about := starts[s.start].evicts; about != "" && !oneIn(t, 4) {
		s.evicts = about
		s.timeout = map[string]time.Duration{"name": 3 * time.Minute, "slot": 17 * time.Minute}[about]
	}
	if oneIn(t, 4) {
		s.mayPromoteDelay = upTo(t, 2*time.Second)
	}
	if oneIn(t, 8) {
		s.observeDelay = upTo(t, 600*time.Millisecond)
	}
	kinds, ops, accidentNames := subset(t, keys(faults)), subset(t, faultableOps), subset(t, append(keys(accidents), forbiddingServer))
	for range 1 + below(t, 6) {
		if oneIn(t, 2) {
			s.failures = append(s.failures, failure{after: earlyTime(t), what: pick(t, accidentNames)})
			continue
		}
		m := failure{actor: below(t, len(s.verbs)), op: pick(t, ops), nth: 1 + below(t, 1+below(t, 5)), what: pick(t, kinds)}
		if oneIn(t, 4) { // favours the add and the promotion, which matter most but are sent only once
			m.op, m.nth = pick(t, []clustertest.Op{clustertest.OpAdd, clustertest.OpPromote}), 1
		}
		if faultApplies(m.op, m.what) {
			s.failures = append(s.failures, m)
		}
	}
	return s.possible()
}

// earlyTime returns a random time in the first seconds. It favours the first 100 ms, in which much
// happens.
func earlyTime(t *rapid.T) time.Duration {
	return time.Duration(math.Exp(uniform(t)*math.Log(1000)) * float64(5*time.Millisecond))
}

// possible removes combinations of failures that the library cannot protect against, such as a server that
// dies while a promotion or removal request is delayed.
func (s schedule) possible() schedule {
	late := slices.ContainsFunc(s.failures, func(m failure) bool {
		return (m.op == clustertest.OpPromote || m.op == clustertest.OpRemove) && (strings.Contains(m.what, "late") || m.what == "slow")
	})
	s.failures = slices.DeleteFunc(s.failures, func(m failure) bool { return late && m.op == "" })
	// The lock does not cover a removal that arrives after its caller has given up. Without the comparison of
	// the endpoints, the first response decides which cluster is meant.
	rivals, reused := starts[s.start].rivals, s.hasFailure(reusedEndpoint)
	s.failures = slices.DeleteFunc(s.failures, func(m failure) bool {
		return rivals && m.op == clustertest.OpRemove && strings.Contains(m.what, "late") || reused && m.op == clustertest.OpEndpoints
	})
	// A foreign server at the joiner's URL is undetectable if both requests of the URL check fail: the
	// server then looks like a host that is down.
	lost := 0
	if !s.hasFailure("at the joiner's URL") {
		return s
	}
	s.failures = slices.DeleteFunc(s.failures, func(m failure) bool {
		if m.op == clustertest.OpAsk {
			lost++
		}
		return m.op == clustertest.OpAsk && lost > 1
	})
	return s
}

func pick[T any](t *rapid.T, from []T) T { return rapid.SampledFrom(from).Draw(t, "") }

// oneIn returns true once in n times. It shrinks towards false.
func oneIn(t *rapid.T, n int) bool { return below(t, n) == n-1 }

func below(t *rapid.T, n int) int { return rapid.IntRange(0, n-1).Draw(t, "") }

func upTo(t *rapid.T, d time.Duration) time.Duration { return time.Duration(uniform(t) * float64(d)) }

// uniform returns a uniform number from 0 to 1. rapid's own generators favour small values.
func uniform(t *rapid.T) (x float64) {
	for range 16 {
		if x /= 2; rapid.Bool().Draw(t, "") {
			x += 0.5
		}
	}
	return x
}

// subset returns a random non-empty subset.
func subset[T any](t *rapid.T, all []T) []T {
	some := slices.DeleteFunc(slices.Clone(all), func(T) bool { return oneIn(t, 2) })
	if len(some) == 0 {
		return []T{pick(t, all)}
	}
	return some
}

func keys[T any](m map[string]T) []string {
	names := make([]string, 0, len(m))
	for name := range m {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}
