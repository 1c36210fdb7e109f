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

// trial is one operation of an episode, with the result of its first attempt.
type trial struct {
	verb, fault, upon string
	after, lasts      time.Duration
	policy            member.OnFailure
	came              string
	outage, control   time.Duration
}

func (v trial) String() string {
	return fmt.Sprintf("%s, %s %s: %s; writes stood still for %s, without a join for %s", v.verb, v.upon, v.fault, v.came, ms(v.outage), ms(v.control))
}

// The possible results of a first attempt.
const (
	done    = "done"
	undone  = "undone"  // failed and reverted its changes
	refused = "refused" // nothing was written
	ended   = "ended"   // failed; the next attempt continues from there
)

func outcome(err error) string {
	var join *member.JoinError
	came := ended
	switch {
	case err == nil:
		return done
	case errors.As(err, &join) && strings.Contains(join.Undone, "entry was removed"):
		came = undone
	case errors.As(err, &join) && !join.Changed:
		came = refused
	}
	return came + ": " + string(member.ReasonOf(err))
}

// lines returns a table with one row per operation.
func lines(played []*episode) string {
	return tabbed("seed\tcluster\tverb\tfault\tof\tafter\tfor\tpolicy\tcame of it\toutage\twithout a join", func(row func(...any)) {
		for _, e := range played {
			for _, v := range e.trials {
				row(e.seed, e.mix, v.verb, v.fault, v.upon, ms(v.after), ms(v.lasts), cmp.Or(string(v.policy), "undo unstarted"), v.came, ms(v.outage), ms(v.control))
			}
		}
	})
}

func ms(d time.Duration) time.Duration { return d.Round(time.Millisecond) }

// summary holds the results of a run, grouped by fault.
type summary struct {
	faults   []string
	verbs    map[string]int // operation counts per fault, and per fault and result
	episodes int
	joins    int
	counted
}

func sum(played []*episode) summary {
	s := summary{verbs: map[string]int{}, episodes: len(played)}
	for _, k := range kinds {
		s.faults = append(s.faults, k.name)
	}
	for _, e := range played {
		s.writes, s.open, s.lost = s.writes+e.writes, s.open+e.open, s.lost+e.lost
		for _, v := range e.trials {
			came, _, _ := strings.Cut(v.came, ":")
			s.verbs[v.fault]++
			s.verbs[v.fault+came]++
			if v.verb != "remove" {
				s.joins++
				s.verbs[v.fault+"joins"]++
			}
		}
	}
	return s
}

func (s summary) String() string {
	return tabbed("fault\tverbs\tof them joins\t"+strings.Join([]string{done, refused, undone, ended}, "\t"), func(row func(...any)) {
		for _, f := range s.faults {
			row(f, s.verbs[f], s.verbs[f+"joins"], s.verbs[f+done], s.verbs[f+refused], s.verbs[f+undone], s.verbs[f+ended])
		}
	}) + fmt.Sprintf("%d episodes, %d joins, %d writes acknowledged, %d without an answer, lost = %d", s.episodes, s.joins, s.writes, s.open, s.lost)
}

// tabbed is a table with these headings.
func tabbed(headings string, rows func(row func(...any))) string {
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
