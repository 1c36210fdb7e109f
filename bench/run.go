package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"
)

// run measures the scenarios, or reads saved samples, and then writes the tables and the plots.
// It also writes them after a failed scenario or an interruption.
func (o options) run(ctx context.Context, out io.Writer) error {
	r, err := o.open()
	if err != nil {
		return err
	}
	if o.from == "" {
		err = o.measure(ctx, r, out)
	}
	fmt.Fprintf(out, "\n%s%s", r.markdown(), r.goalTable())
	if o.markdown != "" {
		err = errors.Join(err, r.into(o.markdown))
	}
	if o.plots != "" {
		err = errors.Join(err, r.draw(o.plots))
	}
	return err
}

// open returns the saved report or a new one.
func (o options) open() (*report, error) {
	if o.from != "" {
		return readReport(o.from)
	}
	if !o.resume {
		r := &report{Machine: machine(), Etcd: o.etcd, Began: time.Now(), Loads: []string{load()}}
		return r, r.save(o.json) // detects a wrong path before anything is measured
	}
	r, err := readReport(o.json)
	if err != nil {
		return nil, err
	}
	if r.Etcd != o.etcd {
		return nil, fmt.Errorf("-resume: %s was measured with etcd %s, but this run has etcd %s", o.json, r.Etcd, o.etcd)
	}
	r.Loads = append(r.Loads, load())
	return r, nil
}

// measure runs the scenarios that the report lacks, and saves it after each one. It continues
// after a failed scenario and returns the errors at the end.
func (o options) measure(ctx context.Context, r *report, out io.Writer) error {
	var errs []error
	for _, s := range o.scenarios {
		if ctx.Err() != nil {
			return errors.Join(append(errs, context.Cause(ctx))...)
		}
		if !r.complete(s.name) {
			res, err := o.runScenario(ctx, s, out)
			if machine() != r.Machine { // each ratio is from one scenario, so it stays valid
				res.Machine = machine()
			}
			r.put(res)
			errs = append(errs, err, r.save(o.json))
		}
	}
	return errors.Join(errs...)
}

func (o options) runScenario(ctx context.Context, s scenario, out io.Writer) (result, error) {
	res, began := result{Name: s.name}, time.Now()
	fmt.Fprintf(out, "%s: %s … ", s.name, s.about)
	err := runSession(ctx, func(on *session) { s.run(&bench{options: o, session: on, result: &res}) })
	res.Took, res.Complete = time.Since(began).Round(time.Second), err == nil && res.Skipped == ""
	if err != nil {
		err = fmt.Errorf("%s: %w", s.name, err)
		fmt.Fprint(out, "failed, ")
	}
	fmt.Fprintln(out, res.Took)
	if res.Skipped != "" {
		fmt.Fprintln(out, "skipped:", res.Skipped)
	}
	for _, why := range res.Lost {
		fmt.Fprintln(out, "failed:", why)
	}
	return res, err
}

// bench is the state of a running scenario.
type bench struct {
	options
	*session
	result *result
}

// apart runs part of a scenario and then stops the servers of that part.
func (b *bench) apart(do func(*bench)) {
	b.must(runSession(b.Context(), func(s *session) { do(&bench{options: b.options, session: s, result: b.result}) }))
}
