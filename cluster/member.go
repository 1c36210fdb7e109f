package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// Member is one entry of a cluster's member list.
type Member struct {
	ID         ID       `json:"id"`
	Name       string   `json:"name,omitempty"` // empty until the server has published itself
	PeerURLs   []string `json:"peerURLs,omitempty"`
	ClientURLs []string `json:"clientURLs,omitempty"`
	Learner    bool     `json:"learner,omitempty"` // in the list, without a vote
}

// Started reports whether a server has ever run as this entry: it publishes its
// name when it does. It says nothing of now, nor that any data has arrived.
func (m Member) Started() bool { return m.Name != "" }

// Role is "learner" or "voter".
func (m Member) Role() string {
	if m.Learner {
		return "learner"
	}
	return "voter"
}

// String names the member for a person: role, ID, name and peer URLs, as far as they
// are known. One without a name need not have stood still: it may wait to publish it.
func (m Member) String() string {
	name, id := m.Name, " "+m.ID.String()
	switch {
	case m.Name == "" && len(m.PeerURLs) == 0:
		return "member" + id
	case m.Name == "":
		name = "no name yet"
	}
	if m.ID == 0 { // it is to be added
		id = ""
	}
	return fmt.Sprintf("%s%s (%s, %s)", m.Role(), id, name, reason.Shown(strings.Join(m.PeerURLs, ",")))
}

// Shown is m as anybody may see it: without the users and passwords of its URLs, which
// another tool may have listed.
func (m Member) Shown() Member {
	m.PeerURLs, m.ClientURLs = shownAll(m.PeerURLs), shownAll(m.ClientURLs)
	return m
}

func shownAll(urls []string) []string {
	shown := slices.Clone(urls)
	for i, u := range shown {
		shown[i] = reason.Shown(u)
	}
	return shown
}

// Target is a member and where it is to be dialled. The zero Target stands for the
// endpoints of the caller's own client, one with nothing but ClientURLs for some of them.
type Target struct {
	Member
	ClusterID  ID     // that it is a member of; 0: not known, then of any
	MetricsURL string // of --listen-metrics-urls, where it is known
	// Known are endpoints of the caller's that have answered as this member: it is
	// dialled there, for its own client URLs are those of its machine alone.
	Known []string
	// Endpoints are the client URLs to dial if Known is empty.
	//
	// Deprecated: Set ClientURLs.
	Endpoints []string
}

// Dialled are the client URLs where t is to be dialled.
func (t Target) Dialled() []string {
	if len(t.Known) > 0 {
		return t.Known
	}
	if len(t.Endpoints) > 0 {
		return t.Endpoints
	}
	return t.ClientURLs
}

// Own reports whether t stands for the endpoints of the caller's own client.
func (t Target) Own() bool { return t.ID == 0 }

// String names whom a request went to.
func (t Target) String() string {
	if t.Own() {
		return "the caller's endpoints"
	}
	return "member " + t.ID.String()
}

// List is a member list as one server answered it.
type List struct {
	ClusterID ID
	By        ID // the server that answered
	Members   []Member
	// Conn is the connection that carried a [Client]'s Barrier: a server reads what comes
	// on one in order. Empty: nobody knows.
	Conn string
}

func (l List) by() ID { return l.By }

// String is the list in the order of the IDs: two that say the same read the same.
func (l List) String() string {
	members := slices.Clone(l.Members)
	slices.SortFunc(members, func(a, b Member) int { return cmp.Compare(a.ID, b.ID) })
	texts := make([]string, len(members))
	for i, m := range members {
		texts[i] = m.String()
	}
	return "[" + strings.Join(texts, "; ") + "]"
}

// strange is the error that a list is another cluster's; of 0 is any.
func (l List) strange(of ID, url string) error {
	if of == 0 || l.ClusterID == of {
		return nil
	}
	return reason.Of(reason.ErrWrongCluster, "cluster %s responds at %s, expected %s", l.ClusterID, reason.Shown(url), of)
}

// Status is what one server says of itself.
type Status struct {
	ID          ID       `json:"id"` // the server that answered, by its own word
	ClusterID   ID       `json:"clusterID"`
	Version     string   `json:"version"`
	Leader      ID       `json:"leader,omitempty"` // 0: it knows none
	Term        uint64   `json:"term"`
	Index       uint64   `json:"index"`           // committed, as far as it knows
	Applied     uint64   `json:"applied"`         // 0 below 3.4
	DBSize      int64    `json:"dbSize"`          // bytes
	Quota       int64    `json:"quota,omitempty"` // --quota-backend-bytes, 3.6 and later; 0: it does not tell
	Learner     bool     `json:"learner,omitempty"`
	Errors      []string `json:"errors,omitempty"`      // alarms, "no leader"
	Downgrading bool     `json:"downgrading,omitempty"` // 3.6 and later
}

// Behind reports whether the server has yet to apply what was committed then: its list is
// of before.
func (s Status) Behind(committed uint64) bool { return s.Applied != 0 && s.Applied < committed }

// ReadAnswer is one linearizable read that a member has answered: its process
// runs, it is in contact with the leader, and it has applied all that was
// committed when it was asked.
type ReadAnswer struct {
	ClusterID   ID     // 0 where the way it was asked does not tell
	Way         string // "peer", "metrics", "client" or "hook"
	URL         string // where it was asked; empty for a hook
	Conn        string // as [Answer]'s
	Version     string // the server's; "peer" only
	Downgrading bool   // a downgrade of the cluster is under way; "peer" only
}
