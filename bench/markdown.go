package main

import (
	"fmt"
	"os"
	"slices"
	"strings"
)

// The markers around the generated tables.
const (
	fromHere = "<!-- figures: written by go run . -markdown -->"
	toHere   = "<!-- end of figures -->"
)

// columns lists the methods in table order.
var columns = []method{ours, kubeadm, safe, old, none}

func (r *report) markdown() string {
	var t strings.Builder
	fmt.Fprintf(&t, "Taken on %s with etcd %s in %s, on %s. Load average %s before, %s after.\n\n",
		r.Began.UTC().Format("2 January 2006, 15:04 UTC"), r.Etcd, r.Took, r.Machine, r.LoadBefore, r.LoadAfter)
	t.WriteString("| |")
	for _, w := range columns {
		t.WriteString(" " + w.name + " |")
	}
	t.WriteString("\n|---|" + strings.Repeat("--:|", len(columns)) + "\n")
	for _, f := range r.headlines() {
		t.WriteString("| " + f.title() + " |")
		for _, w := range columns {
			t.WriteString(" " + f.cell(w) + " |")
		}
		t.WriteString("\n")
	}
	t.WriteString("\nCells are medians. A ratio is the median of the ratios in each round. The goals list every miss, and the worst result otherwise.\n\n")
	t.WriteString("| goal | measured | limit | |\n|---|--:|--:|---|\n")
	for _, g := range r.notableGoals() {
		fmt.Fprintf(&t, "| %s: %s (%s) | %s | %s | %s |\n", g.Scenario, g.What, g.Text,
			number(g.Value, g.Unit), number(g.Limit, g.Unit), map[bool]string{true: "reached", false: "**missed**"}[g.Reached])
	}
	return t.String()
}

func (f *figure) title() string {
	if f.Unit == "" {
		return f.Scenario + ": " + f.What
	}
	return fmt.Sprintf("%s: %s, %s", f.Scenario, f.What, f.Unit)
}

func (f *figure) cell(w method) string {
	if s := f.Samples[w.name]; len(s) > 0 {
		return number(s.median(), "")
	}
	return ""
}

// headlines returns the figures of the table. The others are in the goals or only in -json.
func (r *report) headlines() (figures []*figure) {
	for _, what := range []string{serveTime, longestStall, allVoting, failedJoins, binarySize} {
		for _, f := range r.Figures {
			if f.What == what {
				figures = append(figures, f)
			}
		}
	}
	return figures
}

// notableGoals returns the missed goals, and the worst scenario of each goal that was always reached.
func (r *report) notableGoals() (notable []verdict) {
	for _, v := range r.Goals {
		switch i := slices.IndexFunc(notable, func(o verdict) bool { return o.What == v.What && o.Text == v.Text && o.Limit == v.Limit }); {
		case i < 0, !v.Reached && !notable[i].Reached:
			notable = append(notable, v)
		case v.Value > notable[i].Value:
			notable[i] = v
		}
	}
	return notable
}

// number formats v, with two decimals if it is a fraction below 100.
func number(v float64, unit string) string {
	digits := 0
	if v != float64(int(v)) && v < 100 {
		digits = 2
	}
	return strings.TrimSpace(fmt.Sprintf("%.*f %s", digits, v, unit))
}

// into replaces the text between the markers of a file with the tables.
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
	return os.WriteFile(file, []byte(before+fromHere+"\n\n"+r.markdown()+"\n"+toHere+after), 0o644)
}
