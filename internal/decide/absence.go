package decide

import (
	"slices"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/peerurl"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// Absence is the evidence that a member is absent. One member list is not enough: during a leader
// change even a linearizable one can be out of date (etcd #20418). A removed ID never comes back,
// so a proof stays valid. A barrier is a raft entry without effect, committed before a list is read.
type Absence struct {
	First   time.Time `json:"first,omitzero"`   // when a list after a barrier first lacked the member
	Last    time.Time `json:"last,omitzero"`    // when such a list last lacked it
	On      string    `json:"on,omitempty"`     // the connection of the last barrier
	OnSince time.Time `json:"onSince,omitzero"` // the first barrier on that connection
	Told    bool      `json:"told,omitempty"`   // a server confirmed the removal of this ID
}

// barrierGap is the time between the two barriers of a proof.
const barrierGap = time.Second

// AtOwnURLs is the key in Journal.Absent for any member with the goal's peer URLs.
const AtOwnURLs cluster.ID = 0

// Again records one more member list that lacked the member. The argument on is the barrier's connection.
func (a Absence) Again(at time.Time, on string) Absence {
	if a.First.IsZero() {
		a.First = at
	}
	if a.OnSince.IsZero() || a.On != on {
		a.On, a.OnSince = on, at
	}
	a.Last = at
	return a
}

// Plain returns the evidence in the form in which it is stored.
func (a Absence) Plain() Absence {
	a.First, a.Last, a.OnSince = a.First.UTC().Round(0), a.Last.UTC().Round(0), a.OnSince.UTC().Round(0)
	return a
}

// Kept returns stored evidence with times in the future limited to now.
func (a Absence) Kept(now time.Time) Absence {
	a.First, a.Last, a.OnSince = NotAfter(a.First, now), NotAfter(a.Last, now), NotAfter(a.OnSince, now)
	return a
}

// Proven reports whether the member is absent.
func (a Absence) Proven() bool {
	return a.Told || !a.First.IsZero() && a.Last.Sub(a.First) >= barrierGap
}

// ProvenOn reports whether an add that was sent earlier on this connection is lost permanently.
func (a Absence) ProvenOn(on string) bool {
	return on != "" && a.On == on && !a.OnSince.IsZero() && a.Last.Sub(a.OnSince) >= barrierGap
}

// Settled reports whether more barriers are useless for an add that was sent on the connection on. Either the
// add is proven lost, or the member is absent and the barriers use another connection, which proves nothing about the add.
func (a Absence) Settled(on string) bool {
	if a.ProvenOn(on) {
		return true
	}
	barriersUseConn := on != "" && a.On == on
	return a.Proven() && !barriersUseConn
}

// proveAbsent returns the next action of the proof that a member is absent: a barrier, or the wait between two barriers.
func proveAbsent(c Case, id cluster.ID) Act {
	what := "member " + id.String()
	if id == AtOwnURLs {
		what = "this peer URL"
	}
	why := reason.Wrapf(reason.ErrUndecided, "verifying that %s is not in the member list", what)
	if last := c.Absent[id].Last; !last.IsZero() && c.Snapshot.At.Sub(last) < barrierGap {
		// A proof needs two barriers that are one second apart.
		return rule("the last barrier is too recent", WaitFor(noMember, why))
	}
	// A member list that is read after a barrier is up to date.
	return rule("a barrier is due", Act{Do: DoProve, Absent: id, Why: why, Text: why.Error()})
}

// removeUnconfirmed reports whether only one member list shows the success of the operation's remove.
func (c Case) removeUnconfirmed() bool {
	_, listed := c.Snapshot.ByID(c.Remove.ID)
	return c.Remove.ID != 0 && !listed && !c.Snapshot.NoQuorum && !c.Absent[c.Remove.ID].Proven()
}

// RecordBarrier records a member list that was read after a barrier, and returns the evidence
// that the member is absent; zero if it is listed.
func (j *Journal) RecordBarrier(list cluster.List, id cluster.ID, ownURLs []string, now time.Time) Absence {
	listed := func(id cluster.ID) bool {
		return slices.ContainsFunc(list.Members, func(m cluster.Member) bool {
			return m.ID == id || id == AtOwnURLs && peerurl.SameSet(m.PeerURLs, ownURLs)
		})
	}
	if listed(id) {
		delete(j.Absent, id)
		return Absence{}
	}
	// The same list is evidence about the member in the data that an interrupted Abort has left.
	if left := j.Cleanup.Leftover.MemberID; left != 0 && left != id && !listed(left) {
		j.Absent[left] = j.Absent[left].Again(now, list.Conn)
	}
	j.Absent[id] = j.Absent[id].Again(now, list.Conn)
	return j.Absent[id]
}
