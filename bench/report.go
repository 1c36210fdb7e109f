package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"slices"
	"time"
)

// report holds the samples of a run in the format of -json. The tables, the goals and the plots
// are computed from it.
type report struct {
	Machine string    `json:"machine"`
	Etcd    string    `json:"etcd"`
	Began   time.Time `json:"began"`
	Loads   []string  `json:"loads"` // the load average at the start, and at each -resume
	Results []result  `json:"results"`
}

// A result holds the samples of one scenario.
type result struct {
	Name     string        `json:"name"`
	Machine  string        `json:"machine,omitempty"` // "" unless -resume has measured it on another machine than the report's
	Took     time.Duration `json:"took"`
	Complete bool          `json:"complete"`          // false if the scenario failed, was interrupted or was skipped
	Skipped  string        `json:"skipped,omitempty"` // the reason why this machine cannot run it; "" if it can
	Figures  []figure      `json:"figures"`
	Traces   []trace       `json:"traces,omitempty"`
	Lost     []string      `json:"lost,omitempty"` // the errors of failed joins by other methods
}

// A figure is one measured quantity in one scenario, with a sample for each join method.
type figure struct {
	Scenario string            `json:"scenario"`
	What     string            `json:"what"`
	Unit     string            `json:"unit,omitempty"`
	Samples  map[string]sample `json:"samples"` // by method
}

// A trace holds the writes around one join.
type trace struct {
	Scenario     string  `json:"scenario"`
	Method       string  `json:"method"`
	ServesMs     float64 `json:"servesMs"` // the time from the call until the member served
	StallMs      float64 `json:"stallMs"`
	Acknowledged []int   `json:"acknowledged"` // the writes in each traceStep, from 1 s before the call
}

func (res *result) add(scenario, what, unit string, w method, value float64) {
	i := slices.IndexFunc(res.Figures, func(f figure) bool { return f.Scenario == scenario && f.What == what })
	if i < 0 {
		i = len(res.Figures)
		res.Figures = append(res.Figures, figure{Scenario: scenario, What: what, Unit: unit, Samples: map[string]sample{}})
	}
	res.Figures[i].Samples[w.name] = append(res.Figures[i].Samples[w.name], value)
}

// merge adds the samples of another run of the same scenario.
func (res *result) merge(other result) {
	for _, f := range other.Figures {
		for name, values := range f.Samples {
			for _, value := range values {
				res.add(f.Scenario, f.What, f.Unit, method{name: name}, value)
			}
		}
	}
	res.Traces, res.Lost = append(res.Traces, other.Traces...), append(res.Lost, other.Lost...)
}

// put adds a result, and drops an earlier result of the same scenario.
func (r *report) put(res result) {
	r.Results = append(slices.DeleteFunc(r.Results, func(earlier result) bool { return earlier.Name == res.Name }), res)
}

func (r *report) complete(name string) bool {
	return slices.ContainsFunc(r.Results, func(res result) bool { return res.Name == name && res.Complete })
}

// figures returns the figures of the given quantities in all scenarios.
func (r *report) figures(what ...string) []figure {
	var figures []figure
	for _, res := range r.Results {
		for _, f := range res.Figures {
			if slices.Contains(what, f.What) {
				figures = append(figures, f)
			}
		}
	}
	return figures
}

// processStalls returns the write stalls of the joins with a child process.
func (r *report) processStalls() []figure {
	return slices.DeleteFunc(r.figures(longestStall), func(f figure) bool { return f.Scenario == largePod })
}

// sample returns the values of one method, or nil if it has none.
func (r *report) sample(scenario, what string, w method) sample {
	for _, f := range r.figures(what) {
		if f.Scenario == scenario {
			return f.Samples[w.name]
		}
	}
	return nil
}

// traces returns the traces of one method, without empty ones.
func (r *report) traces(scenario string, w method) []trace {
	var traces []trace
	for _, res := range r.Results {
		for _, t := range res.Traces {
			if t.Scenario == scenario && t.Method == w.name && len(t.Acknowledged) > 0 {
				traces = append(traces, t)
			}
		}
	}
	return traces
}

// bySize returns the scenarios in which one member becomes two, with the shortest join first.
func (r *report) bySize() []string {
	var scenarios []string
	for _, f := range r.figures(serveTime, serveTimeWithWait) {
		if sizeRank(f.Scenario) >= 0 && !slices.Contains(scenarios, f.Scenario) {
			scenarios = append(scenarios, f.Scenario)
		}
	}
	slices.SortFunc(scenarios, func(a, b string) int { return cmp.Compare(sizeRank(a), sizeRank(b)) })
	return scenarios
}

// sizeRank returns the position of a scenario in bySize, or -1.
func sizeRank(scenario string) int {
	var mib int
	_, _ = fmt.Sscan(scenario, &mib) // the comparison below checks the result
	switch scenario {
	case emptyCluster:
		return 0
	case thousandWrites:
		return 1
	case ofSize(mib):
		return 1 + mib
	case ordinaryLoad:
		return math.MaxInt - 1
	case saturatingLoad:
		return math.MaxInt
	}
	return -1
}

// save replaces the file in one step, so that an interruption keeps the earlier samples.
// It does nothing if the name is empty.
func (r *report) save(file string) error {
	if file == "" {
		return nil
	}
	raw, err := json.Marshal(r)
	if err != nil {
		return err
	}
	if err := os.WriteFile(file+".new", append(raw, '\n'), 0o644); err != nil {
		return err
	}
	return os.Rename(file+".new", file)
}

func readReport(file string) (*report, error) {
	raw, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	var r report
	decoder := json.NewDecoder(bytes.NewReader(raw))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&r); err != nil {
		return nil, fmt.Errorf("%s is not in the format of -json: %w", file, err)
	}
	return &r, nil
}
