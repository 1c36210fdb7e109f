package main

import (
	"fmt"
	"os"
	"strings"
	"time"
)

// The markers around the generated tables.
const (
	fromHere = "<!-- figures: written by go run . -markdown -->"
	toHere   = "<!-- end of figures -->"
)

func (r *report) markdown() string {
	return r.conditions() + "\n" + r.servingTable() + r.stallTable() + r.rateTable() + r.podTable() + r.callsTable() + r.otherTable() + r.libraryTable()
}

// conditions describes the run, including its incomplete scenarios, failed joins and other machines.
func (r *report) conditions() string {
	var took time.Duration
	var gaps string
	for _, res := range r.Results {
		if res.Machine == "" {
			took += res.Took
		} else {
			gaps += fmt.Sprintf(" The scenario `%s` was measured later, on %s.", res.Name, res.Machine)
		}
		if res.Skipped != "" {
			gaps += fmt.Sprintf(" The scenario `%s` was skipped: %s.", res.Name, res.Skipped)
		} else if !res.Complete {
			gaps += fmt.Sprintf(" The scenario `%s` is incomplete.", res.Name)
		}
		if len(res.Lost) > 0 {
			gaps += fmt.Sprintf(" Failed joins of other methods in the scenario `%s`: %d.", res.Name, len(res.Lost))
		}
	}
	return fmt.Sprintf("Measured on %s with etcd %s in %s, on %s. Load average at the start: %s.%s",
		r.Began.UTC().Format("2 January 2006"), r.Etcd, took, r.Machine, strings.Join(r.Loads, "; when resumed: "), gaps)
}

// number formats v, with two decimals if it is a fraction below 100.
func number(v float64, unit string) string {
	digits := 0
	if v != float64(int(v)) && v < 100 {
		digits = 2
	}
	return strings.TrimSpace(fmt.Sprintf("%.*f %s", digits, v, unit))
}

// into replaces the text between the markers of a file with the tables, and links the plots.
func (r *report) into(file string) error {
	raw, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	before, rest, found := strings.Cut(string(raw), fromHere)
	_, after, ended := strings.Cut(rest, toHere)
	if !found || !ended {
		return fmt.Errorf("%s must contain the lines %q and %q", file, fromHere, toHere)
	}
	return os.WriteFile(file, []byte(before+fromHere+"\n\n"+r.markdown()+r.plotLinks()+"\n"+toHere+after), 0o644)
}

// plotLinks returns the links to the plots in the folder "plots" beside the file.
func (r *report) plotLinks() string {
	var links string
	for _, p := range r.pictures() {
		links += fmt.Sprintf("\n![%s](plots/%s)\n", p.title, p.file)
	}
	return links
}
