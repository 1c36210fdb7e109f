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
	{emptyCluster, serveTime, "against the safe oracle", "×", paired(safe, 1.15)},
	{"MiB", serveTime, "against the safe oracle", "×", paired(safe, 1.05)},
	{smallKeys, serveTime, "against the safe oracle", "×", paired(safe, 1.05)},
	{"", serveTime, "against kubeadm", "×", paired(kubeadm, 1.05)},
	{"", longestStall, "against the safe oracle", "×", paired(safe, 1.2)},
	{"", failedWrites, "none", "", absolute(sample.most, 0)},
	{"four joiners", allVoting, "against the safe oracle", "×", paired(safe, 1.05)},
	{"", firstRead, "all of them cost one timeout, once", "×", absolute(sample.most, 1.2)},
	{"", leaderCalls, "in all", "", absolute(sample.most, 700)},
	{"busy cluster", leaderProposals, "none", "", absolute(sample.most, 0)},
	{"1000 joins", memoryEach, "in all", "KiB", absolute(sample.most, 64)},
	{"1000 joins", memoryAtRest, "in all", "KiB", absolute(sample.most, 64)},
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
