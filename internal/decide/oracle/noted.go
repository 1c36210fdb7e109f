package oracle

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/peerurl"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// Intent is what a join is about to do, noted before it does it.
type Intent struct {
	Do        Do           `json:"do"` // what comes next
	At        time.Time    `json:"at"` // when this was noted
	Name      string       `json:"name"`
	PeerURLs  []string     `json:"peerURLs"`
	ClusterID cluster.ID   `json:"clusterID"`
	MemberID  cluster.ID   `json:"memberID,omitempty"` // our entry; 0: there is none, or nobody has answered its add
	Added     bool         `json:"added,omitempty"`    // it was added by this host: its ID was the answer
	Started   bool         `json:"started,omitempty"`  // its server was started, or was to be
	Removing  cluster.ID   `json:"removing,omitempty"` // of DoRemove: who goes
	Before    []cluster.ID `json:"before,omitempty"`   // of an add: who was in the list
}

// None reports whether nothing is noted.
func (n Intent) None() bool { return n.Do == "" }

// Belief is what may be believed of an Intent once the list was read.
type Belief struct {
	ID         cluster.ID // an entry that this host has added, and that is in the list; 0: none is known
	Started    bool       // its server was started, or was to be
	Asked      bool       // it may have been asked to vote
	Unanswered bool       // an add was sent that nobody has answered, and that may still be done
	Told       string     // what a person should know of it; empty: nothing
}

// Believe holds what an earlier process of this host has noted against the list.
//
// An ID that was the answer to our add is proof, for no other entry has it or will. It
// makes ours what a URL alone does not: another host may have been given the URL, or this
// one another. All else is none. A join that died between its add and the answer knows
// only that the entry was not there before: one that has our URLs and is in Before is not
// from that add; one that came after may be from it, or somebody else's with the same
// URLs. So it is taken over like any, and never undone as ours.
//
// A host may have got another address or another name. A note with neither of ours came
// with a copied disk: what it tells of is another host's, which may be starting it now.
func Believe(n Intent, s cluster.Snapshot, name string, urls []string) (b Belief) {
	switch {
	case n.None(), s.NoQuorum:
		return b
	case n.ClusterID != s.ClusterID:
		b.Told = fmt.Sprintf("the state is of cluster %s, and the endpoints are of %s: it is not believed", n.ClusterID, s.ClusterID)
		return b
	case n.Name != name && !peerurl.SameSet(n.PeerURLs, urls):
		b.Told = fmt.Sprintf("the state is of %s at %s, and so of another host: it is not believed", reason.Shown(n.Name), reason.Shown(strings.Join(n.PeerURLs, ",")))
		return b
	case n.MemberID != 0:
		return believeID(n, s)
	case n.Do != DoAddLearner && n.Do != DoAddVoter || !peerurl.SameSet(n.PeerURLs, urls):
		return b
	}
	switch ours, listed := s.ByURLs(urls); {
	case listed && slices.Contains(n.Before, ours.ID):
		b.Told = fmt.Sprintf("%s was there before the add that the state tells of: it is not from that", ours.Member)
	case listed:
		b.Told = fmt.Sprintf("%s came after an add of this host whose answer nobody has: it may be from that, or another's; it is taken over, and not undone", ours.Member)
	case s.At.Sub(n.At) < cluster.UnseenAfter:
		b.Unanswered = true
		b.Told = "an add of this host was sent whose answer nobody has, and may still be done"
	}
	return b
}

// believeID is for a note with our entry's ID.
func believeID(n Intent, s cluster.Snapshot) (b Belief) {
	switch _, listed := s.ByID(n.MemberID); {
	case !listed:
		b.Told = fmt.Sprintf("the state says that member %s is ours, and it is not in the list: it is not believed", n.MemberID)
	case n.Added:
		b.ID, b.Started, b.Asked = n.MemberID, n.Started, n.Do == DoPromote
	}
	return b
}

// strayed decides for a learner that an earlier join of this host has added under other
// URLs: its address has changed since. It never ran, and would hold the slot for ever.
// Its ID shows that it is ours to undo; that nothing runs as it, that it was never
// started, or that our own data directory is empty.
func strayed(c Case) (Act, bool) {
	m, listed := c.Snapshot.ByID(c.Noted.ID)
	idle := !c.Noted.Started || c.Data.Kind == cluster.DataEmpty
	if !listed || !m.Learner || m.Started() || m.Liveness == cluster.Alive || !idle || c.Policy.OnFailure == Keep {
		return Act{}, false
	}
	urls := cmp.Or(strings.Join(m.PeerURLs, ","), "other peer URLs") // a custom client may omit them
	return RemoveIt(c, m.Member, fmt.Sprintf("an earlier join of this host has added it under %s, and it never ran", reason.Shown(urls))), true
}
