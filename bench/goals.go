package main

import (
	"fmt"
	"strings"
)

// fastReadsMs is the shortest period in which the library requires fast reads after a catch-up.
const fastReadsMs = 125

// replayedStallMs is the goal for the stall while the only voter hashes the largest database that is compared.
const replayedStallMs = 100

// The results of a goal that has enough samples.
const (
	reached = "reached"
	missed  = "**missed**"
)

// A verdict is a row of the table of goals. The values are empty if the goal was not judged.
type verdict struct{ goal, measured, limit, result string }

// judge compares the library's figures with the goals.
func (r *report) judge() []verdict {
	var vs []verdict
	for _, scenario := range r.bySize() {
		limit := relative{to: safe, factor: 1.05, plusMs: fastReadsMs}
		if scenario == emptyCluster { // the join has no catch-up, so it needs no period of fast reads
			limit = relative{to: safe, factor: 1.15}
		}
		vs = append(vs, r.judgeWithoutWait(scenario, serveTime, limit))
	}
	stall := relative{to: safe, factor: 1.2}
	for _, scenario := range bothLoads {
		if r.joins(scenario, ours).rounds() > 0 {
			vs = append(vs, r.judgeWithoutWait(scenario, stallWithoutWait, stall))
		}
	}
	for _, f := range r.processStalls() {
		limit := stall
		switch f.Scenario { // the oracle compares no keys
		case youngCluster:
			limit = relative{to: none, factor: 5}
		case replayedCluster:
			vs = append(vs, r.judgeFixed(f.Scenario, f.What, replayedStallMs))
			continue
		}
		vs = append(vs, r.judgeRelative(f.Scenario, f.What, limit))
	}
	if r.joins(largePod, ours).rounds() > 0 {
		vs = append(vs, r.judgeRelative(largePod, longestStall, relative{to: unsealed, factor: 2}),
			relative{to: unsealed, factor: 1.15}.judge(largePod, "time until it serves", r.joins(largePod, ours).all(), r.joins(largePod, unsealed).all()))
	}
	for _, f := range r.figures(allVoting) {
		vs = append(vs, r.judgeRelative(f.Scenario, f.What, relative{to: safe, factor: 1.05}))
	}
	for _, f := range r.figures(downtime) {
		vs = append(vs, r.judgeRelative(f.Scenario, f.What, relative{to: unchecked, factor: 1.3}))
	}
	if r.joins(distantThird, ours).rounds() > 0 {
		vs = append(vs, r.judgeRelative(distantThird, serveTime, relative{to: kubeadm, factor: 1.45}))
	}
	return append(vs, r.judgeAbsolute()...)
}

// A relative limit applies to the library's median, and depends on the median of another method.
type relative struct {
	to             method
	factor, plusMs float64
}

func (l relative) describe(scenario, what string) string {
	other := strings.NewReplacer(safe.name, "the oracle", unchecked.name, "the baseline").Replace(l.to.name)
	text := fmt.Sprintf("%s: %s, at most %g × %s's", scenario, what, l.factor, other)
	if l.plusMs > 0 {
		text += " plus " + number(l.plusMs, "ms")
	}
	return text
}

// judgeWithoutWait judges a figure that omits the joins with the publish wait, if enough joins remain.
func (r *report) judgeWithoutWait(scenario, what string, l relative) verdict {
	library, oracle := r.joins(scenario, ours), r.joins(scenario, safe)
	switch {
	case min(library.rounds(), oracle.rounds()) < minRounds:
		return verdict{goal: l.describe(scenario, what), result: fmt.Sprintf("not judged: fewer than %d rounds", minRounds)}
	case library.tooFew() || oracle.tooFew():
		return verdict{goal: l.describe(scenario, what), result: "not judged: too few joins without the wait"}
	}
	return r.judgeRelative(scenario, what, l)
}

func (r *report) judgeRelative(scenario, what string, l relative) verdict {
	return l.judge(scenario, what, r.sample(scenario, what, ours), r.sample(scenario, what, l.to))
}

func (l relative) judge(scenario, what string, library, other sample) verdict {
	if len(library) == 0 || len(other) == 0 {
		return verdict{goal: l.describe(scenario, what), result: "not judged: a method has no sample"}
	}
	v := compare(l.describe(scenario, what), library.median(), l.factor*other.median()+l.plusMs, "ms")
	v.measured += fmt.Sprintf(" (%.2f ×)", library.median()/other.median())
	return v
}

// judgeFixed compares the library's median with a number of milliseconds.
func (r *report) judgeFixed(scenario, what string, limit float64) verdict {
	goal := fmt.Sprintf("%s: %s, median", scenario, what)
	library := r.sample(scenario, what, ours)
	if len(library) == 0 {
		return verdict{goal: goal, result: "not judged: a method has no sample"}
	}
	return compare(goal, library.median(), limit, "ms")
}

// absoluteGoals are fixed limits for the library's worst round.
var absoluteGoals = []struct {
	scenario, what string // scenario is a substring of the scenario's name
	limit          float64
}{
	{"", failedWrites, 0},
	{"", firstRead, 1.2},
	{"", leaderCalls, 700},
	{"busy cluster", leaderProposals, 0},
}

func (r *report) judgeAbsolute() []verdict {
	var vs []verdict
	for _, g := range absoluteGoals {
		for _, f := range r.figures(g.what) {
			if s := f.Samples[ours.name]; len(s) > 0 && strings.Contains(f.Scenario, g.scenario) {
				vs = append(vs, compare(f.Scenario+": "+f.What, s.most(), g.limit, f.Unit))
			}
		}
	}
	return vs
}

func compare(goal string, value, limit float64, unit string) verdict {
	v := verdict{goal: goal, measured: number(value, unit), limit: number(limit, unit), result: reached}
	if value > limit {
		v.result = missed
	}
	return v
}
