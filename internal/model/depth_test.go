package model

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
)

// sites runs s without faults and returns each call with each applicable fault. For frequent
// operations it includes only the first calls.
func (s schedule) sites(t *testing.T) (all []mishap) {
	t.Helper()
	r := s.play(t, false)
	require.Empty(t, r.wrong, s)
	for actor, called := range r.called {
		for _, op := range keys(called) {
			for nth := 1; nth <= min(called[op], 3); nth++ {
				for _, what := range keys(faults) {
					if meets(clustertest.Op(op), what) {
						all = append(all, mishap{actor: actor, op: clustertest.Op(op), nth: nth, what: what})
					}
				}
			}
		}
	}
	return all
}

// playSome runs all schedules in a full run, and otherwise a repeatable sample.
func (all *total) playSome(t *testing.T, schedules []schedule) {
	t.Helper()
	r := rand.New(rand.NewPCG(4, uint64(len(schedules))))
	for i := range schedules {
		schedules[i].seed = uint64(i + 1)
	}
	possible := len(schedules)
	all.playEach(t, slices.DeleteFunc(schedules, func(schedule) bool { return all.n < whole && r.IntN(possible) >= all.n/3 }))
	t.Logf("of %d possible ones", possible)
}

// Every verb runs from every start with a fault at some call. A join from any start, and every verb
// from its usual start, get each fault at each call in a full run. Otherwise a quarter of the calls
// get one random fault.
func TestAnyFaultAtAnyCallIsSurvived(t *testing.T) {
	all := newTotal(t)
	all.playEach(t, anyFault(t, all.n >= whole))
}

func anyFault(t *testing.T, each bool) (schedules []schedule) {
	t.Helper()
	r := rand.New(rand.NewPCG(4, 0))
	for _, start := range keys(starts) {
		for _, verb := range verbs {
			if starts[start].moved > 0 && !strings.Contains(verb.name, "join") {
				continue // the other verbs need the quorum that only a join restores
			}
			s := alone(start, verb.name)
			sites := s.sites(t)
			switch usual := verb.name == "join" || start == verb.usual(); {
			case len(sites) == 0: // refused before the first request
			case !usual && each:
				sites = []mishap{sites[r.IntN(len(sites))], sites[r.IntN(len(sites))]}
			case !usual:
				sites = []mishap{sites[r.IntN(len(sites))]}
			case !each:
				sites = oneForEach(r, sites)
			}
			for _, m := range sites {
				if !each && r.IntN(4) != 0 {
					continue
				}
				s.mishaps, s.seed = []mishap{m}, uint64(len(schedules)+1)
				schedules = append(schedules, s)
			}
		}
	}
	return schedules
}

// usual is a start from which a verb has something to do.
func (v verb) usual() string {
	if v.name == "promoter" || strings.HasPrefix(v.name, "promote") || strings.HasPrefix(v.name, "abort") {
		return "three voters and our learner that runs"
	}
	return "three voters"
}

// oneForEach draws one of the faults of each operation's first call.
func oneForEach(r *rand.Rand, sites []mishap) (drawn []mishap) {
	byOp := map[string][]mishap{}
	for _, m := range sites {
		if m.nth == 1 {
			byOp[string(m.op)] = append(byOp[string(m.op)], m)
		}
	}
	for _, op := range keys(byOp) {
		drawn = append(drawn, byOp[op][r.IntN(len(byOp[op]))])
	}
	return drawn
}

// A join and a replacement, of one and of three voters, with any two faults at any calls.
func TestAnyTwoFaultsAreSurvived(t *testing.T) { newTotal(t).playSome(t, anyTwoFaults(t)) }

func anyTwoFaults(t *testing.T) (schedules []schedule) {
	t.Helper()
	for _, start := range []string{"one voter", "three voters"} {
		for _, verb := range []string{"join", replaces} {
			s := alone(start, verb)
			single := slices.DeleteFunc(s.sites(t), func(m mishap) bool { return m.nth > 1 })
			for i, x := range single {
				for _, y := range single[i:] {
					s.mishaps = []mishap{x, y}
					schedules = append(schedules, s.possible())
				}
			}
		}
	}
	return schedules
}

// Two actors at once, on two hosts or on one, with a fault at any call of either.
func TestTwoActorsAreSurvived(t *testing.T) { newTotal(t).playSome(t, twoActors(t)) }

func twoActors(t *testing.T) (schedules []schedule) {
	t.Helper()
	for _, pair := range []struct{ start, one, other string }{
		{"three voters", "join", "join"},
		{"three voters", "join", "remove"},
		{"three voters", "join by steps", "abort"},
		{"three voters", replaces, replaces},
		{"three voters", "join", "promoter"},
		{"three voters and our learner that runs", "promoter", "abort"},
		{"three voters and our learner that runs", "promoter", "promoter"},
	} {
		for _, urls := range [][]int{{0, 1}, {0, 0}} {
			s := alone(pair.start, pair.one)
			s.verbs, s.urls = []string{pair.one, pair.other}, urls
			for _, m := range s.sites(t) {
				s.mishaps = []mishap{m}
				schedules = append(schedules, s)
			}
		}
	}
	return schedules
}
