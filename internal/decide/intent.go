package decide

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/peerurl"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// Intent is the next action of a join, saved in Config.State before it is taken.
type Intent struct {
	Do        Do           `json:"do"`
	At        time.Time    `json:"at"` // when it was saved
	Name      string       `json:"name"`
	PeerURLs  []string     `json:"peerURLs"`
	ClusterID cluster.ID   `json:"clusterID"`
	MemberID  cluster.ID   `json:"memberID,omitempty"` // this host's entry in the member list; 0 if its ID is unknown
	Added     bool         `json:"added,omitempty"`    // this host added the entry
	Started   bool         `json:"started,omitempty"`  // its server may have been started
	Removing  cluster.ID   `json:"removing,omitempty"` // in a replacement, the old voter; otherwise the voter of DoRemove
	Before    []cluster.ID `json:"before,omitempty"`   // DoAddLearner, DoAddVoter: the members before the add
}

// None reports whether the intent is empty.
func (n Intent) None() bool { return n.Do == "" }

// replaces returns the voter that the joining member replaces; 0 if there is none. The removal of an
// entry that this host has added is the undo of a join.
func (n Intent) replaces() cluster.ID {
	if n.Added && n.Removing == n.MemberID {
		return 0
	}
	return n.Removing
}

func (n Intent) ofOtherHost(name string, urls []string) bool {
	return n.Name != name && !peerurl.SameSet(n.PeerURLs, urls)
}

// IntentFor returns what is saved before act. A leader's transfer counts as the removal that it prepares.
func IntentFor(c Case, act Act) Intent {
	n := Intent{
		Do:        act.Do,
		Name:      c.Name,
		PeerURLs:  c.PeerURLs,
		ClusterID: c.Snapshot.ClusterID,
		Removing:  c.Replaces(),
	}
	if act.Adds() {
		for _, m := range c.Snapshot.Members {
			n.Before = append(n.Before, m.ID)
		}
		slices.Sort(n.Before)
		return n
	}
	n.MemberID = c.Entry.ID
	n.Added = c.Entry.AddedHere() && c.Entry.ID != c.Replaces()
	n.Started = c.LaunchedID() != 0 || act.Do == DoStart || c.Saved.Started
	if m := act.Removal(); m.ID != 0 {
		n.Do = DoRemove
		if n.Removing == 0 && !m.Learner {
			n.Removing = m.ID
		}
	}
	return n
}

// ConfirmedIntent is the part of a saved Intent that the member list confirms.
type ConfirmedIntent struct {
	ID         cluster.ID // a listed entry that this host added; 0 if there is none
	Started    bool       // its server may have been started
	Promoting  bool       // its promotion may have been requested
	AddPending bool       // an add without a response may still be applied
	Warning    string     // empty if there is none
}

// ConfirmIntent checks a saved intent against the member list.
//
// Only the ID that etcd returned for an add proves that this host added an entry. After a lost
// response, an entry with the same URLs may come from another client. The join continues with
// such an entry, but never undoes it.
//
// A host can change its address or its name. If both differ, the intent came with a copied disk.
func ConfirmIntent(n Intent, s cluster.Snapshot, name string, urls []string) ConfirmedIntent {
	adds := n.Do == DoAddLearner || n.Do == DoAddVoter
	switch {
	case n.None(), s.NoQuorum:
		return ConfirmedIntent{}
	case n.ClusterID != s.ClusterID:
		return unconfirmed("ignoring the saved state: it belongs to cluster %s, the endpoints to cluster %s", n.ClusterID, s.ClusterID)
	case n.ofOtherHost(name, urls):
		return unconfirmed("ignoring the saved state: it belongs to another host (%s at %s)",
			reason.Shown(n.Name), reason.Shown(strings.Join(n.PeerURLs, ",")))
	case n.MemberID != 0:
		return confirmSavedID(n, s)
	case adds && peerurl.SameSet(n.PeerURLs, urls):
		return confirmSavedAdd(n, s, urls)
	}
	return ConfirmedIntent{}
}

// confirmSavedAdd checks an intent that was saved before an add with an unknown result.
func confirmSavedAdd(n Intent, s cluster.Snapshot, urls []string) ConfirmedIntent {
	switch entry, listed := s.ByURLs(urls); {
	case listed && slices.Contains(n.Before, entry.ID):
		return unconfirmed("%s is older than the add in the saved state, so this host did not add it", entry.Member)
	case listed:
		return unconfirmed("%s may come from an unconfirmed add of this host or from another client; "+
			"the join uses it, and keeps it on failure", entry.Member)
	case s.At.Sub(n.At) < cluster.UnseenAfter:
		return ConfirmedIntent{AddPending: true, Warning: "an earlier add from this host got no response; etcd may still apply it"}
	}
	return ConfirmedIntent{}
}

// confirmSavedID checks an intent that has the ID of this host's entry.
func confirmSavedID(n Intent, s cluster.Snapshot) ConfirmedIntent {
	switch _, listed := s.ByID(n.MemberID); {
	case !listed && n.replaces() == 0: // the record of a replacement stays valid without its member
		return unconfirmed("ignoring the saved state: its member %s is not in the member list", n.MemberID)
	case listed && n.Added:
		return ConfirmedIntent{ID: n.MemberID, Started: n.Started, Promoting: n.Do == DoPromote}
	}
	return ConfirmedIntent{}
}

// unconfirmed returns a result that has only a warning.
func unconfirmed(format string, args ...any) ConfirmedIntent {
	return ConfirmedIntent{Warning: fmt.Sprintf(format, args...)}
}
