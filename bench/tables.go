package main

import (
	"fmt"
	"slices"
	"strings"
)

// withoutWaitTitle names a row that repeats the previous one for a part of its joins.
const withoutWaitTitle = "↳ only joins without the publish wait"

// servingTable has the median of all joins for each scenario. If only some joins had the publish wait,
// chance decides that median, so a second row compares the other joins.
func (r *report) servingTable() string {
	t := comparison{methods: []method{ours, kubeadm, safe, old}}
	for _, scenario := range append(r.bySize(), fourthMember, replayedCluster, distantSecond, distantThird) {
		of := func(w method) joins { return r.joins(scenario, w) }
		t.add(scenario, func(w method) cell { return cell{of(w).all(), of(w).waits()} })
		if r.someWaited(scenario) {
			t.add(withoutWaitTitle, func(w method) cell { return cell{sample: of(w).withoutWait} })
		}
	}
	return t.markdown("Time until the new member serves", "median in ms (joins with the publish wait)")
}

func (r *report) stallTable() string {
	t := comparison{methods: []method{ours, kubeadm, safe, old, none}}
	for _, f := range r.processStalls() {
		t.add(f.Scenario, func(w method) cell { return r.stallCell(f.Scenario, f.What, w) })
		if r.someWaited(f.Scenario) {
			t.add(withoutWaitTitle, func(w method) cell { return cell{sample: r.sample(f.Scenario, stallWithoutWait, w)} })
		}
	}
	return t.markdown("Longest write stall", "median in ms (failed writes in all rounds)")
}

// stallCell shows a stall with the number of failed writes.
func (r *report) stallCell(scenario, what string, w method) cell {
	failed := r.sample(scenario, failedWrites, w)
	return cell{r.sample(scenario, what, w), fmt.Sprintf("%.0f in %d", failed.sum(), len(failed))}
}

func (r *report) podTable() string {
	var rows [][]string
	add := func(title string, of func(method) cell) {
		library, skipSeal, other := of(ours), of(unsealed), of(kubeadm)
		if len(library.sample)+len(skipSeal.sample)+len(other.sample) > 0 {
			rows = append(rows, []string{
				title, library.String(), skipSeal.String(), other.String(), ratio(library.sample, skipSeal.sample), ratio(library.sample, other.sample),
			})
		}
	}
	for _, scenario := range podScenarios {
		add(scenario+": time until it serves", func(w method) cell { return cell{r.joins(scenario, w).all(), r.joins(scenario, w).waits()} })
		if r.someWaited(scenario) {
			add(withoutWaitTitle, func(w method) cell { return cell{sample: r.joins(scenario, w).withoutWait} })
		}
		add("↳ "+longestStall, func(w method) cell { return r.stallCell(scenario, longestStall, w) })
	}
	header := []string{"median in ms (joins with the publish wait, or failed writes)", ours.name, unsealed.name, kubeadm.name, "ratio to SkipSeal", "ratio to kubeadm"}
	return table("A static pod on a real kubelet", header, rows)
}

func (r *report) rateTable() string {
	methods := []method{none, ours, kubeadm, safe, old}
	header := []string{"median in writes per second"}
	for _, w := range methods {
		header = append(header, w.name)
	}
	var rows [][]string
	for _, f := range r.processStalls() {
		row := []string{f.Scenario}
		for _, w := range methods {
			row = append(row, cell{sample: r.writeRates(f.Scenario, w)}.String())
		}
		rows = append(rows, row)
	}
	return table("Write rate until the new member serves", header, rows)
}

// callsTable has a row for each call and size, and further rows for a restarted voter's downtime and for the writers' stall.
func (r *report) callsTable() string {
	var rows [][]string
	for _, f := range r.figures(callTime, downtime, callStall) {
		row := []string{pick(f.What == callTime, f.Scenario, "↳ "+f.What)}
		for _, w := range []method{ours, unchecked} {
			c := cell{sample: f.Samples[w.name]}
			switch waits := r.sample(f.Scenario, callWaits, w); f.What {
			case callTime:
				c.note = fmt.Sprintf("%.0f of %d", waits.sum(), len(waits))
			case callStall:
				c.note = r.stallCell(f.Scenario, callStall, w).note
			}
			row = append(row, c.String())
		}
		rows = append(rows, append(row, ratio(f.Samples[ours.name], f.Samples[unchecked.name])))
	}
	header := []string{"median in ms (" + callWaits + ", or failed writes)", ours.name, unchecked.name, "ratio"}
	return table("Founding, boot, restart, removal and replacement", header, rows)
}

func (r *report) otherTable() string {
	t := comparison{methods: []method{ours, kubeadm, safe, none}}
	for _, f := range r.figures(removalTime, allVoting, binarySize) {
		t.add(f.Scenario+": "+f.What+", "+f.Unit, func(w method) cell { return cell{sample: f.Samples[w.name]} })
	}
	return t.markdown("Removal, concurrent joins and size", "median")
}

// libraryTable has the figures that are measured only for the library.
func (r *report) libraryTable() string {
	var rows [][]string
	for _, f := range r.figures(firstRead, leaderCalls, leaderProposals) {
		rows = append(rows, []string{f.Scenario + ": " + f.What, number(f.Samples[ours.name].most(), "")})
	}
	return table("Dead endpoints and load on the leader", []string{"worst round", ours.name}, rows)
}

func (r *report) goalTable() string {
	var rows [][]string
	for _, v := range r.judge() {
		rows = append(rows, []string{v.goal, v.measured, v.limit, v.result})
	}
	return table("Goals", []string{"goal", ours.name, "limit", "result"}, rows)
}

// A comparison is a table with the median of each method, and the library's ratios to kubeadm and to the oracle.
type comparison struct {
	methods []method
	rows    [][]string
}

// add appends a row, unless it would be empty for the library, kubeadm and the oracle.
func (t *comparison) add(title string, of func(method) cell) {
	if !slices.ContainsFunc(compared, func(w method) bool { return len(of(w).sample) > 0 }) {
		return
	}
	row := []string{title}
	for _, w := range t.methods {
		row = append(row, of(w).String())
	}
	library := of(ours).sample
	t.rows = append(t.rows, append(row, ratio(library, of(kubeadm).sample), ratio(library, of(safe).sample)))
}

func (t *comparison) markdown(heading, quantity string) string {
	header := []string{quantity}
	for _, w := range t.methods {
		header = append(header, w.name)
	}
	return table(heading, append(header, "ratio to kubeadm", "ratio to oracle"), t.rows)
}

// A cell shows the median of a sample.
type cell struct {
	sample sample
	note   string // the text in brackets after the median; "" if there is none
}

func (c cell) String() string {
	switch {
	case len(c.sample) == 0:
		return ""
	case c.note == "":
		return number(c.sample.median(), "")
	}
	return number(c.sample.median(), "") + " (" + c.note + ")"
}

// ratio formats the quotient of two medians. It returns "" if a sample is empty.
func ratio(library, other sample) string {
	if len(library) == 0 || len(other) == 0 {
		return ""
	}
	quotient := library.median() / other.median()
	if quotient < 0.1 {
		return fmt.Sprintf("%.2g", quotient)
	}
	return fmt.Sprintf("%.2f", quotient)
}

// table formats rows below a heading. It returns "" if there are no rows.
func table(heading string, header []string, rows [][]string) string {
	if len(rows) == 0 {
		return ""
	}
	var t strings.Builder
	fmt.Fprintf(&t, "\n### %s\n\n| %s |\n", heading, strings.Join(header, " | "))
	fmt.Fprintf(&t, "|---|%s\n", strings.Repeat("--:|", len(header)-1))
	for _, row := range rows {
		fmt.Fprintf(&t, "| %s |\n", strings.Join(row, " | "))
	}
	return t.String()
}
