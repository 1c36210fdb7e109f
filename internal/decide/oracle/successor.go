package oracle

import (
	"slices"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// abreast is how many entries the applied indexes of two voters may be apart to be
// taken for equal: each was asked at a moment of its own, and clients write meanwhile.
const abreast = 1000

// Chooses reports whether an act names a new leader that nobody has asked for by name,
// so that the voters must be asked first how long they run.
func Chooses(c Case, a Act) bool { return a.Do == DoMoveLeader && a.Chosen && c.Began == nil }

// successor is the voter that is to lead: in contact with the leader, for one that is
// cut off would lead nobody; not behind in what it has applied; and of those the one that
// votes longest.
//
// No server tells since when it votes. What can be known is who does not for long: whom
// this series of looks has seen become a voter, and whose process has not run for long,
// by its own metrics. A joiner is young by both, until it is first restarted; a voter
// that was restarted is taken for young as well, which only costs it the preference. One
// that does not tell is taken for old: nothing speaks against it.
func successor(c Case) (best cluster.Seen, found bool) {
	able := slices.DeleteFunc(c.Snapshot.VotersInContact(), func(m cluster.Seen) bool { return m.ID == c.Snapshot.Leader })
	var most uint64
	for _, m := range able {
		most = max(most, m.Status.Applied)
	}
	for _, m := range able {
		if m.Status.Applied+abreast >= most && (!found || c.votesLonger(m, best)) {
			best, found = m, true
		}
	}
	return best, found
}

// votesLonger reports whether m is to be preferred to another voter that has applied as
// much.
func (c Case) votesLonger(m, other cluster.Seen) bool {
	if by := m.Voted.Compare(other.Voted); by != 0 {
		return by < 0
	}
	if by := c.Began[m.ID].Compare(c.Began[other.ID]); by != 0 {
		return by < 0
	}
	return m.Status.Applied > other.Status.Applied
}
