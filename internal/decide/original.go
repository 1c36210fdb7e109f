package decide

import (
	"fmt"
	"slices"
	"strings"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/peerurl"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// This file decides whether a moved member may start while the cluster is unreadable. Its data may be a copy, and
// the original is then the server that still runs on the other copy. etcd panics if both run.
//
// The start is refused if the original runs with a majority. It is also refused if the cluster may only be hidden:
// an endpoint is malformed or rejects this host, or most endpoints fail on TLS. Weaker signs cause a warning.

// Original holds the signs that the original of this host's data runs.
type Original struct {
	Endpoints string     // description of the endpoints at which the cluster may be running; "" if all are down
	Port      FormerPort // state of the member's former peer port

	// These are zero unless Port is MemberResponds.
	History cluster.DataHistory // of this host's data, read after the response
	Listed  []cluster.Member    // the member list of that server, which is newer than that of an old copy
	Running []cluster.Member    // the members in Listed that respond
}

// FormerPort is the state of the peer port that a moved member had before.
type FormerPort int

// The states of that port.
const (
	NoSignOfMember FormerPort = iota // the port is unreachable, or another server responds
	OnlyAccepts                      // the port accepts a connection, but returns no member list
	MemberResponds                   // a server responds with the IDs of the data
)

// MayStartCopy reports whether act starts a moved member although the cluster is unreadable. The rules then
// need Case.Original.
func MayStartCopy(c Case, act Act) bool {
	return act.Do == DoStart && c.ReadErr != nil && hasMoved(c) && !c.HasNotMoved
}

// FormerMember returns this host's member with the peer URLs that only its data lists.
func FormerMember(c Case) cluster.Member {
	m := memberInData(c)
	m.PeerURLs = peerurl.Without(m.PeerURLs, c.PeerURLs)
	return m
}

// ConfirmMovedStart refuses the start of a moved member if its original runs with a majority.
func ConfirmMovedStart(c Case, act Act) Act {
	if !originalHasMajority(c) {
		return act
	}
	former := FormerMember(c)
	// The quorum exists without this start, so the refusal never delays the recovery after a power cut.
	return rule("the moved member runs at its former address", refuse(former, reason.WithHint(
		reason.Wrapf(movedError(former), respondsAtOldAddress),
		"find out which host runs that member: if this host does, stop its etcd and repeat the call; "+
			"otherwise do not start this copy of its data")))
}

// originalHasMajority reports whether the member runs on other data, with a majority of the voters that it lists.
func originalHasMajority(c Case) bool {
	o := c.Original
	usesOtherData := len(o.History.Members) > 0 && !o.History.Locked // without a history, the lock is unknown
	stillRuns := slices.ContainsFunc(o.Running, func(m cluster.Member) bool { return m.ID == c.Data.MemberID })
	// A cluster that was founded again at that address has the founder's IDs, but none of the other members.
	sharesOtherMember := slices.ContainsFunc(o.Listed, func(m cluster.Member) bool {
		inData := slices.ContainsFunc(c.Data.Members, func(saved cluster.Member) bool { return saved.ID == m.ID })
		return inData && m.ID != c.Data.MemberID
	})
	return usesOtherData && stillRuns && sharesOtherMember && 2*countVoters(o.Running) > countVoters(o.Listed)
}

func countVoters(members []cluster.Member) (n int) {
	for _, m := range members {
		if !m.Learner {
			n++
		}
	}
	return n
}

// CopyWarning returns the warning for the start of a moved member whose original may be running; otherwise nil.
func CopyWarning(c Case, act Act) error {
	if c.Original == nil || act.Do != DoStart {
		return nil
	}
	signs := slices.DeleteFunc([]string{c.Original.Endpoints, signAtFormerPort(c)}, func(sign string) bool { return sign == "" })
	if len(signs) == 0 {
		return nil
	}
	problem := fmt.Errorf("member %s is started at a new address, but its cluster may be running at %s",
		c.Data.MemberID, strings.Join(signs, "; "))
	return reason.Advise(problem, "if this disk is a copy, make sure that the original is stopped")
}

// signAtFormerPort describes a sign of the original at the former peer URLs; "" if there is none.
func signAtFormerPort(c Case) string {
	urls := reason.Shown(strings.Join(FormerMember(c).PeerURLs, ","))
	switch o := c.Original; {
	case o.Port == OnlyAccepts:
		return urls + ": its former peer port is open"
	case o.Port == MemberResponds && !o.History.Locked: // with the lock, that server runs on this host's data
		return urls + ": a server with its ID responds"
	}
	return ""
}
