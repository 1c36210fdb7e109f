package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"
)

// options holds the command-line flags.
type options struct {
	etcd      string
	short     bool
	runs      int
	sizes     []int
	scenarios []scenario

	json, markdown, plots string
}

func parse(args []string) (options, error) {
	var o options
	var sizes, names string
	f := flag.NewFlagSet("bench", flag.ContinueOnError)
	f.StringVar(&o.etcd, "etcd", "3.7.4", "etcd release of the servers; must be known to etcdtest")
	f.BoolVar(&o.short, "short", false, "run the main scenarios with few rounds: five minutes on two idle cores")
	f.IntVar(&o.runs, "runs", 0, "rounds of each scenario; 0 uses the scenario's default")
	f.StringVar(&sizes, "sizes", "", "MiB of data to join with, such as 64,512 (default 64, and in a full run 512 and 2048)")
	f.StringVar(&names, "scenario", "", "scenarios to run, such as empty,writes: "+strings.Join(all.names(), ", "))
	f.StringVar(&o.json, "json", "", "write everything that was measured to this `file`")
	f.StringVar(&o.markdown, "markdown", "", "put the tables into this `file`, between its two marker lines")
	f.StringVar(&o.plots, "plot", "", "draw the plots into this `folder`")
	if err := f.Parse(args); err != nil {
		return o, err
	}
	var err error
	if o.sizes, err = numbers(sizes); err != nil {
		return o, err
	}
	if o.sizes == nil {
		o.sizes = pick(o.short, []int{64}, []int{64, 512, 2048})
	}
	o.scenarios, err = all.chosen(names, o.short)
	return o, err
}

func numbers(list string) ([]int, error) {
	var ns []int
	for s := range strings.SplitSeq(list, ",") {
		if s == "" {
			continue
		}
		n, err := strconv.Atoi(s)
		if err != nil || n <= 0 {
			return nil, fmt.Errorf("-sizes: %q must be a positive number of MiB", s)
		}
		ns = append(ns, n)
	}
	return ns, nil
}

func pick[T any](short bool, few, many T) T {
	if short {
		return few
	}
	return many
}

// rounds returns the number of repetitions of a scenario.
func (o options) rounds(short, full int) int {
	if o.runs > 0 {
		return o.runs
	}
	return pick(o.short, short, full)
}

// run runs the scenarios in order and writes the requested files. It continues after a
// failed scenario and returns the errors at the end.
func (o options) run(ctx context.Context, out io.Writer) error {
	r := &report{Machine: machine(), Etcd: o.etcd, Began: time.Now(), LoadBefore: load()}
	var errs []error
	for _, s := range o.scenarios {
		began := time.Now()
		fmt.Fprintf(out, "%s: %s … ", s.name, s.about)
		err := runSession(ctx, func(on *session) { s.run(&bench{options: o, session: on, report: r}) })
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", s.name, err))
			fmt.Fprint(out, "failed, ")
		}
		fmt.Fprintf(out, "%s\n", time.Since(began).Round(time.Second))
		if ctx.Err() != nil {
			break
		}
	}
	r.Took, r.LoadAfter = time.Since(r.Began).Round(time.Second), load()
	r.judge()
	for _, why := range r.Lost {
		fmt.Fprintln(out, "failed:", why)
	}
	fmt.Fprintf(out, "\n%s", r.markdown())
	return errors.Join(append(errs, r.write(o))...)
}

// A scenario is a situation in which joins are measured.
type scenario struct {
	name, about string
	full        bool // left out of a short run
	run         func(*bench)
}

type scenarios []scenario

func (ss scenarios) names() []string {
	var names []string
	for _, s := range ss {
		names = append(names, s.name)
	}
	return names
}

// chosen returns the named scenarios, or the default ones if the list is empty.
func (ss scenarios) chosen(names string, short bool) ([]scenario, error) {
	if names == "" {
		return slices.DeleteFunc(slices.Clone(ss), func(s scenario) bool { return short && s.full }), nil
	}
	var chosen []scenario
	for name := range strings.SplitSeq(names, ",") {
		i := slices.Index(ss.names(), name)
		if i < 0 {
			return nil, fmt.Errorf("-scenario: unknown scenario %q; choose from %s", name, strings.Join(ss.names(), ", "))
		}
		chosen = append(chosen, ss[i])
	}
	return chosen, nil
}

// bench is the state of a running scenario.
type bench struct {
	options
	*session
	report *report
}

// apart runs part of a scenario and then stops the servers of that part.
func (b *bench) apart(do func(*bench)) {
	b.must(runSession(b.Context(), func(s *session) { do(&bench{options: b.options, session: s, report: b.report}) }))
}
