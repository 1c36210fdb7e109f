package cluster

import (
	"fmt"
	"slices"
	"strings"
)

// Corrupt names the members with the CORRUPT alarm; empty: there are none.
func (s Snapshot) Corrupt() string { return s.named(s.membersWithAlarm("CORRUPT")) }

// NoSpace names the members with the NOSPACE alarm; empty: there are none.
func (s Snapshot) NoSpace() string { return s.named(s.OutOfSpace()) }

// OutOfSpace returns the IDs with a NOSPACE alarm. The alarm remains after its member is removed.
func (s Snapshot) OutOfSpace() []ID { return s.membersWithAlarm("NOSPACE") }

// membersWithAlarm returns the members that have this alarm. An unparsable ID is returned as 0.
func (s Snapshot) membersWithAlarm(alarm string) (who []ID) {
	for _, m := range s.Members { // each server reports the alarms of all members
		for _, told := range m.Status.Errors {
			var id uint64 // alarms print the ID in decimal
			_, _ = fmt.Sscanf(told, "memberID:%d", &id)
			if strings.Contains(told, alarm) && !slices.Contains(who, ID(id)) {
				who = append(who, ID(id))
			}
		}
	}
	return who
}

func (s Snapshot) named(ids []ID) string {
	names := make([]string, len(ids))
	for i, id := range ids {
		m, listed := s.ByID(id)
		if names[i] = m.Member.String(); !listed {
			names[i] = Member{ID: id}.String()
		}
	}
	return strings.Join(names, " and ")
}
