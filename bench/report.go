package main

import (
	"encoding/json"
	"errors"
	"os"
	"time"
)

// report holds the results of a run in the format of -json.
type report struct {
	Machine    string        `json:"machine"`
	Etcd       string        `json:"etcd"`
	Began      time.Time     `json:"began"`
	Took       time.Duration `json:"took"`
	LoadBefore string        `json:"loadBefore"`
	LoadAfter  string        `json:"loadAfter"`
	Figures    []*figure     `json:"figures"`
	Goals      []verdict     `json:"goals"`
	Traces     []trace       `json:"traces"`
	Lost       []string      `json:"lost,omitempty"` // the errors of failed joins by other methods
}

// A figure is one measured quantity in one scenario, with a sample for each join method.
type figure struct {
	Scenario string            `json:"scenario"`
	What     string            `json:"what"`
	Unit     string            `json:"unit,omitempty"`
	Samples  map[string]sample `json:"samples"`          // by method
	Ratios   map[string]sample `json:"ratios,omitempty"` // the library's value divided by each other method's, per round
}

// A trace holds the write latencies around one join.
type trace struct {
	Scenario string    `json:"scenario"`
	Way      string    `json:"way"`
	Writes   []Latency `json:"writes"`
}

func (r *report) add(scenario, what, unit string, w method, value float64) {
	f := r.find(scenario, what)
	if f == nil {
		f = &figure{Scenario: scenario, What: what, Unit: unit, Samples: map[string]sample{}}
		r.Figures = append(r.Figures, f)
	}
	f.Samples[w.name] = append(f.Samples[w.name], value)
}

func (r *report) trace(scenario string, w method, writes []Latency) {
	r.Traces = append(r.Traces, trace{scenario, w.name, writes})
}

// find returns a figure, or nil if it was not measured.
func (r *report) find(scenario, what string) *figure {
	for _, f := range r.Figures {
		if f.Scenario == scenario && f.What == what {
			return f
		}
	}
	return nil
}

// write writes the requested output files.
func (r *report) write(o options) error {
	var errs []error
	if o.json != "" {
		raw, err := json.MarshalIndent(r, "", "\t")
		if err == nil {
			err = os.WriteFile(o.json, append(raw, '\n'), 0o644)
		}
		errs = append(errs, err)
	}
	if o.markdown != "" {
		errs = append(errs, r.into(o.markdown))
	}
	if o.plots != "" {
		errs = append(errs, r.draw(o.plots))
	}
	return errors.Join(errs...)
}
