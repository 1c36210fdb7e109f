package main

import (
	"errors"
	"flag"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// options holds the command-line flags.
type options struct {
	etcd      string
	short     bool
	runs      int
	scenarios scenarios
	largest   int // the largest of -sizes, in MiB

	resume                      bool
	json, from, markdown, plots string
}

func parse(args []string) (options, error) {
	var o options
	var sizes, names string
	f := flag.NewFlagSet("bench", flag.ContinueOnError)
	f.StringVar(&o.etcd, "etcd", "3.7.5", "etcd release of the servers; 3.5 or later, and known to etcdtest")
	f.BoolVar(&o.short, "short", false, "run the main scenarios with few rounds: six minutes on two idle cores")
	f.IntVar(&o.runs, "runs", 0, "rounds of each scenario; 0 uses the scenario's default")
	f.StringVar(&sizes, "sizes", "", "MiB of data to join with, such as 64,512 (default 64, and in a full run also 512)")
	f.StringVar(&names, "scenario", "", "scenarios to run, such as empty,writes: "+strings.Join(all.names(), ", "))
	f.StringVar(&o.json, "json", "", "save the samples to this `file` after each scenario")
	f.BoolVar(&o.resume, "resume", false, "keep the complete scenarios in the file of -json, and measure only the others")
	f.StringVar(&o.from, "from", "", "read the samples from this `file` instead of measuring")
	f.StringVar(&o.markdown, "markdown", "", "put the tables into this `file`, between its two marker lines")
	f.StringVar(&o.plots, "plot", "", "draw the plots into this `folder`")
	if err := f.Parse(args); err != nil {
		return o, err
	}
	switch {
	case o.resume && o.json == "":
		return o, errors.New("-resume needs -json with the file of the earlier run")
	case o.from != "" && (o.json != "" || names != ""):
		return o, errors.New("-from measures nothing, so it excludes -json and -scenario")
	}
	mibs, err := numbers(sizes)
	if err != nil {
		return o, err
	}
	if mibs == nil {
		mibs = pick(o.short, []int{64}, []int{64, 512})
	}
	chosen, err := all.chosen(names, o.short)
	o.scenarios, o.largest = chosen.withSizes(mibs), slices.Max(mibs)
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
