package faults_test

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/etcdjoin/etcdjoin/member"
)

// trial is one membership operation during a fault, with the result of its first attempt.
type trial struct {
	operation, fault, target string
	after, duration          time.Duration
	policy                   member.OnFailure
	result                   string
	outage, baseline         time.Duration
}

func (v trial) String() string {
	return fmt.Sprintf("%s with a fault on %s (%s): %s; write outage %s, with the fault alone %s", v.operation, v.target, v.fault, v.result, ms(v.outage), ms(v.baseline))
}

// The possible results of a first attempt.
const (
	done    = "done"
	undone  = "undone"  // failed and reverted its changes
	refused = "refused" // nothing was written
	failed  = "failed"  // failed; the next attempt continues from there
)

func outcome(err error) string {
	var join *member.JoinError
	result := failed
	switch {
	case err == nil:
		return done
	case errors.As(err, &join) && strings.Contains(join.Undone, "entry was removed"):
		result = undone
	case errors.As(err, &join) && !join.Changed:
		result = refused
	}
	return result + ": " + string(member.ReasonOf(err))
}

// lines returns a table with one row per operation.
func lines(finished []*episode) string {
	return formatTable("seed\tcluster\toperation\tfault\ttarget\tdelay\tduration\tpolicy\tresult\toutage\toutage of fault alone", func(row func(...any)) {
		for _, e := range finished {
			for _, v := range e.trials {
				row(e.seed, e.mix, v.operation, v.fault, v.target, ms(v.after), ms(v.duration), cmp.Or(string(v.policy), "undo unstarted"), v.result, ms(v.outage), ms(v.baseline))
			}
		}
	})
}

func ms(d time.Duration) time.Duration { return d.Round(time.Millisecond) }

// summary holds the results of a run, grouped by fault.
type summary struct {
	faults   []string
	counts   map[string]int // operation counts per fault, and per fault and result
	episodes int
	joins    int
	clientStats
}

func sum(finished []*episode) summary {
	s := summary{counts: map[string]int{}, episodes: len(finished)}
	for _, k := range kinds {
		s.faults = append(s.faults, k.name)
	}
	for _, e := range finished {
		s.writes, s.open, s.lost = s.writes+e.writes, s.open+e.open, s.lost+e.lost
		for _, v := range e.trials {
			result, _, _ := strings.Cut(v.result, ":")
			s.counts[v.fault]++
			s.counts[v.fault+result]++
			if v.operation != "remove" {
				s.joins++
				s.counts[v.fault+"joins"]++
			}
		}
	}
	return s
}

func (s summary) String() string {
	return formatTable("fault\toperations\tjoins\t"+strings.Join([]string{done, refused, undone, failed}, "\t"), func(row func(...any)) {
		for _, f := range s.faults {
			row(f, s.counts[f], s.counts[f+"joins"], s.counts[f+done], s.counts[f+refused], s.counts[f+undone], s.counts[f+failed])
		}
	}) + fmt.Sprintf("%d episodes, %d joins, %d writes acknowledged, %d without a response, lost = %d", s.episodes, s.joins, s.writes, s.open, s.lost)
}

// formatTable formats a table with these headings.
func formatTable(headings string, rows func(row func(...any))) string {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	_, _ = fmt.Fprintln(w, headings)
	rows(func(cells ...any) {
		for _, c := range cells {
			_, _ = fmt.Fprintf(w, "%v\t", c)
		}
		_, _ = fmt.Fprintln(w)
	})
	_ = w.Flush()
	return b.String()
}
