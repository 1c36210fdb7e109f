package cluster

import (
	"fmt"
	"slices"
	"strings"
)

// Corrupt lists the members with the CORRUPT alarm, or returns "" if there are none.
func (s Snapshot) Corrupt() string { return s.describeMembers(s.membersWithAlarm("CORRUPT")) }

// NoSpace lists the members with the NOSPACE alarm, or returns "" if there are none.
func (s Snapshot) NoSpace() string { return s.describeMembers(s.OutOfSpace()) }

// OutOfSpace returns the IDs of the members with a NOSPACE alarm. The alarm remains after its member is
// removed.
func (s Snapshot) OutOfSpace() []ID { return s.membersWithAlarm("NOSPACE") }

// membersWithAlarm returns the members that have this alarm. An unparsable ID is returned as 0.
func (s Snapshot) membersWithAlarm(alarm string) (ids []ID) {
	for _, m := range s.Members { // each server reports the alarms of all members
		for _, message := range m.Status.Errors {
			var id uint64 // alarms print the ID in decimal
			_, _ = fmt.Sscanf(message, "memberID:%d", &id)
			if strings.Contains(message, alarm) && !slices.Contains(ids, ID(id)) {
				ids = append(ids, ID(id))
			}
		}
	}
	return ids
}

func (s Snapshot) describeMembers(ids []ID) string {
	names := make([]string, len(ids))
	for i, id := range ids {
		m, listed := s.ByID(id)
		if names[i] = m.Member.String(); !listed {
			names[i] = Member{ID: id}.String()
		}
	}
	return strings.Join(names, " and ")
}
