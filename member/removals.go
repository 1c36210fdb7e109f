package member

import (
	"fmt"
	"slices"
	"strings"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// removals holds the members for which a call has sent a removal that took effect, or may have.
type removals []cluster.Member

func (r removals) with(m cluster.Member) removals { return append(r.without(m.ID), m) }

func (r removals) without(id cluster.ID) removals {
	return slices.DeleteFunc(r, func(m cluster.Member) bool { return m.ID == id })
}

// nameRemovals adds the removals that no other text has reported to the error.
func (r *reporter) nameRemovals(e *JoinError) {
	for _, m := range r.unreported {
		state := "may have been removed"
		if r.journal.Absent[m.ID].Proven() {
			state = "stays removed"
		}
		e.addUndone(fmt.Sprintf("%s %s %s", m.Role(), m.ID, state))
	}
}

func (e *JoinError) addUndone(state string) { e.Undone = strings.TrimPrefix(e.Undone+"; "+state, "; ") }
