package decide

import (
	"fmt"
	"slices"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/internal/revision"
)

// This file tells a wrong ID from that of a removed member. The member list lacks both, but etcd records each
// removed ID, until a restore from a snapshot erases that record.

// unexplainedID returns the ID that the caller wants removed, if that member is absent and the cluster has not
// shown that it ever existed; otherwise 0. A plan commits no barrier, so it relies on one member list.
func (c Case) unexplainedID() cluster.ID {
	id, wasListed := c.Old, c.Replacement.sawOld()
	if c.Task == ToRemove || c.Task == ToLeave {
		id, wasListed = c.TargetID, c.Entry.Source != FromCaller
	}
	if id == 0 || wasListed || c.InUndo() || c.ReadErr != nil || c.Snapshot.NoQuorum {
		return 0
	}
	_, listed := c.Snapshot.ByID(id)
	absent := !listed && (c.Absent[id].Proven() || c.Mode == Planning)
	if !absent || c.Absent[id].Told || c.Record == OneRemoved {
		return 0
	}
	return id
}

// idKnownToHost reports whether this host has evidence that the member to remove has existed.
func (c Case) idKnownToHost() bool { return c.HasTargetData || c.Replacement.KnownToHost }

// NeedsRecord returns the ID for which Journal.Record must be read; 0 if there is none.
func NeedsRecord(c Case) cluster.ID {
	if c.Record != NotAsked {
		return 0
	}
	return c.unexplainedID()
}

// checkIDKnown returns an error if the cluster has never had the member that the caller wants removed.
func checkIDKnown(c Case) error {
	id := c.unexplainedID()
	if id == 0 || c.Record == NotAsked || c.idKnownToHost() {
		return nil
	}
	if i := slices.IndexFunc(c.Snapshot.Members, func(m cluster.Seen) bool { return similarIDs(id, m.ID) }); i >= 0 {
		return reason.WithHint(reason.Wrapf(reason.ErrNoMember, "%s is very similar to the ID of %s", id, c.Snapshot.Members[i].Member),
			"correct the ID")
	}
	// A sidecar passes its stored ID at every start, and the restored cluster must grow again.
	if c.Record != NoneKnown || c.Old != 0 && wasRestored(c.Snapshot) {
		return nil
	}
	return reason.WithHint(reason.WithText(reason.ErrNoMember, "the cluster has no record of member "+id.String()),
		"check the endpoints and the ID (hexadecimal); a restore from a snapshot changes the IDs, so look for the member under another ID")
}

// similarIDs reports whether two IDs differ only in a few adjacent digits, as after a typo or the rounding of a JSON tool.
// IDs are random, so that is evidence even if this host cannot use the leader's peer port.
func similarIDs(a, b cluster.ID) bool {
	const enoughDigits = 11 // of 16
	x, y, same := a.String(), b.String(), 0
	for ; x != "" && y != "" && x[0] == y[0]; same++ {
		x, y = x[1:], y[1:]
	}
	for ; x != "" && y != "" && x[len(x)-1] == y[len(y)-1]; same++ {
		x, y = x[:len(x)-1], y[:len(y)-1]
	}
	return same >= enoughDigits
}

// wasRestored reports whether the cluster's keys come from a snapshot.
func wasRestored(s cluster.Snapshot) bool {
	return slices.ContainsFunc(s.Members, func(m cluster.Seen) bool { return revision.Restored(RevisionOf(m.Status)) })
}

// startsOwnVoter reports whether next starts this host's voter, or waits for that server. The quorum may need it.
func startsOwnVoter(c Case, next Act) bool {
	own, _ := c.Own()
	return own.Voting() && (next.Do == DoStart || next.Do == DoWait && c.LaunchedID() == own.ID)
}

// UnknownIDWarning returns the warning for a call that continues although its ID may be wrong; otherwise "".
// Journal.Record must have been read.
func UnknownIDWarning(c Case) string {
	id := c.unexplainedID()
	var cause string
	switch {
	case id == 0 || checkIDKnown(c) != nil:
		return ""
	case c.Record == NoneKnown:
		cause = "the cluster has no record of that ID, as after a restore from a snapshot"
	case c.idKnownToHost():
		return ""
	default:
		cause = "whether it was ever a member is unknown, because this host cannot use the leader's peer port"
	}
	return reason.Advise(fmt.Errorf("member %s is not in the member list, so there is nothing to remove; %s", id, cause),
		"check whether the member list has the intended member under another ID").Error()
}
