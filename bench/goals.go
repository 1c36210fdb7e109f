package main

import "strings"

// A goal is a limit for one of the library's figures, usually relative to another method in
// the same run.
type goal struct {
	scenario string // a substring of the scenario's name
	what     string
	text     string
	unit     string
	measure  func(*figure) (value, limit float64, measured bool)
}

var goals = []goal{
	{emptyCluster, promotionTime, "median against the raw oracle's", "×", compared(raw, sample.median, 1.3)},
	{emptyCluster, promotionTime, "p90 against the raw oracle's", "×", compared(raw, sample.p90, 2)},
	{"MiB", promotionTime, "against the safe oracle, median of the pairs", "×", paired(safe, 1.10)},
	{"", serveTime, "median", "×", absolute(sample.median, 1.02)},
	{"", longestStall, "100 ms, or twice as long as without a join", "ms", stallAllowed},
	{"", failedWrites, "none", "", absolute(sample.most, 0)},
	{"four joiners", allVoting, "against the safe oracle, median of the pairs", "×", paired(safe, 1.05)},
	{"", firstRead, "all of them cost one timeout, once", "×", absolute(sample.most, 1.2)},
	{"", leaderCalls, "in all", "", absolute(sample.most, 700)},
	{"busy cluster", leaderProposals, "none", "", absolute(sample.most, 0)},
	{"1000 joins", memoryEach, "in all", "KiB", absolute(sample.most, 128)},
}

// absolute compares a statistic of the library's sample with a fixed limit.
func absolute(statistic func(sample) float64, limit float64) func(*figure) (float64, float64, bool) {
	return func(f *figure) (float64, float64, bool) {
		s := f.Samples[ours.name]
		if len(s) == 0 {
			return 0, 0, false
		}
		return statistic(s), limit, true
	}
}

// compared divides a statistic of the library's sample by that of another method.
func compared(other method, statistic func(sample) float64, limit float64) func(*figure) (float64, float64, bool) {
	return func(f *figure) (float64, float64, bool) {
		s, o := f.Samples[ours.name], f.Samples[other.name]
		if len(s) == 0 || len(o) == 0 {
			return 0, 0, false
		}
		return statistic(s) / statistic(o), limit, true
	}
}

// paired divides the library's value by another method's in each round, and takes the median.
func paired(other method, limit float64) func(*figure) (float64, float64, bool) {
	return func(f *figure) (float64, float64, bool) {
		ratios := f.Samples[ours.name].against(f.Samples[other.name])
		if len(ratios) == 0 {
			return 0, 0, false
		}
		return ratios.median(), limit, true
	}
}

func stallAllowed(f *figure) (float64, float64, bool) {
	s, without := f.Samples[ours.name], f.Samples[none.name]
	if len(s) == 0 || len(without) == 0 {
		return 0, 0, false
	}
	return s.most(), max(100, 2*without.most()), true
}

// A verdict is a goal with its measured value.
type verdict struct {
	Scenario string  `json:"scenario"`
	What     string  `json:"what"`
	Text     string  `json:"text"`
	Unit     string  `json:"unit,omitempty"`
	Value    float64 `json:"value"`
	Limit    float64 `json:"limit"`
	Reached  bool    `json:"reached"`
}

// judge compares the figures with the goals.
func (r *report) judge() {
	for _, g := range goals {
		for _, f := range r.Figures {
			if f.What != g.what || !strings.Contains(f.Scenario, g.scenario) {
				continue
			}
			if value, limit, measured := g.measure(f); measured {
				r.Goals = append(r.Goals, verdict{f.Scenario, f.What, g.text, g.unit, value, limit, value <= limit})
			}
		}
	}
}
