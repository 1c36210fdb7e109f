package decide

import (
	"slices"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/peerurl"
)

// Clusters that were founded with the same peer URLs and token have the same cluster ID, and their
// founders have the same member ID. All clusters that Debian's package starts are such twins. This
// file tells them apart by the history of this host's data.

// Recognition is the voters' response to the members that this host's data has recorded.
type Recognition int

// The responses.
const (
	NotAsked     Recognition = iota
	Inconclusive             // no voter gave a usable response on its peer port
	NoneKnown                // the cluster has never had any of these members
	OtherRemoved             // the cluster has removed one of them, but not the data's own member
	OwnRemoved               // the cluster has removed the data's own member
)

// dataOrigin says which cluster has written this host's data.
type dataOrigin int

const (
	asIDsSay     dataOrigin = iota // the history is unknown, or adds nothing to the IDs
	foundedAgain                   // a new cluster of one has replaced the data of this host's listed member
	neverUsed                      // a separate cluster of one without client data
	twinCluster                    // any other separate cluster with the same ID
)

func (c Case) dataOrigin() dataOrigin {
	listed, _ := c.Snapshot.ByID(c.Data.MemberID)
	sameID := c.Data.ClusterID == c.Snapshot.ClusterID
	// If this call's own start has founded a cluster, the next start would do the same.
	mayArchive := c.Started() == 0 || c.Started() == c.Data.MemberID
	switch separate := c.separateClusterOfOne(); {
	case !c.hasData() || c.ReadErr != nil:
		return asIDsSay
	case separate && sameID && listed.ID != 0 && peerurl.SameSet(listed.PeerURLs, c.PeerURLs):
		return foundedAgain
	case separate && c.History.NeverUsed && mayArchive:
		return neverUsed
	case separate && sameID, c.unrelated():
		return twinCluster
	}
	return asIDsSay
}

// separateClusterOfOne reports whether the data's founder has always been alone, and the member list
// contradicts that history. A founder records each add and update before any list can show it.
func (c Case) separateClusterOfOne() bool {
	if len(c.History.Members) != 1 || c.History.Founder != c.Data.MemberID {
		return false
	}
	m, listed := c.Snapshot.ByID(c.Data.MemberID)
	neverHadURL := c.History.NeverUsed && !peerurl.Overlap(m.PeerURLs, c.History.Members[0].PeerURLs) // used data may have dropped former URLs
	return c.Data.ClusterID != c.Snapshot.ClusterID || !listed || c.otherMemberStarted() || neverHadURL
}

func (c Case) otherMemberStarted() bool {
	return slices.ContainsFunc(c.Snapshot.Members, func(m cluster.Seen) bool { return m.ID != c.Data.MemberID && m.Started() })
}

// unrelated reports whether the data and the cluster have only the founder's ID in common. Without a
// usable response, that is assumed only for a running server: the server of a removed member exits.
func (c Case) unrelated() bool {
	return (c.Recognition == NoneKnown || c.Recognition == Inconclusive && c.History.Locked) && !c.sharesMember()
}

// sharesMember reports whether the cluster lists a member of the data's history. A peer URL counts
// too, because a restore assigns new IDs, except the URL at which this host is about to join.
func (c Case) sharesMember() bool {
	for _, known := range c.History.Members {
		for _, m := range c.Snapshot.Members {
			newEntry := known.ID == c.Data.MemberID && m.ID != known.ID
			if m.ID == known.ID && m.ID != c.History.Founder || !newEntry && peerurl.Overlap(m.PeerURLs, known.PeerURLs) {
				return true
			}
		}
	}
	return false
}

// NeedsHistory reports whether Case.History can change a decision. It is false for a healthy
// member, because reading the history can take as long as reading the whole log.
func NeedsHistory(c Case) bool {
	return c.hasData() && (!c.dataListedHere() || len(c.Data.Members) < 2 && c.otherMemberStarted())
}

// dataListedHere reports whether the data's member is listed with this host's peer URLs.
func (c Case) dataListedHere() bool {
	m, listed := c.Snapshot.ByID(c.Data.MemberID)
	return listed && c.Data.ClusterID == c.Snapshot.ClusterID && peerurl.SameSet(m.PeerURLs, c.PeerURLs)
}

// maxRecognitionIDs limits the requests to one voter in a pass.
const maxRecognitionIDs = 16

// IDsToRecognize returns the members for Case.Recognition, the data's own member first; nil if that
// fact is not needed. It omits the founder, whose ID proves nothing.
func IDsToRecognize(c Case) (ids []cluster.ID) {
	own := c.Data.MemberID
	_, listed := c.Snapshot.ByID(own)
	caughtUp := slices.ContainsFunc(c.History.Members, func(m cluster.Member) bool { return m.ID == own })
	if !caughtUp || c.Snapshot.NoQuorum || c.Data.ClusterID != c.Snapshot.ClusterID || c.dataListedHere() || c.sharesMember() && (listed || !c.History.Locked) {
		return nil
	}
	if own != c.History.Founder {
		ids = append(ids, own)
	}
	for _, m := range c.History.Members {
		if m.ID != own && m.ID != c.History.Founder && len(ids) < maxRecognitionIDs {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// MayServeElsewhere reports whether Case.ServesElsewhere is needed.
func MayServeElsewhere(c Case) bool {
	return c.History.Locked && c.Recognition != OwnRemoved && c.dataOwner(0) == removedData && c.dataOrigin() == asIDsSay
}

// TwinWarning returns a warning if the data may belong to a twin, and the check could not run; otherwise "".
func TwinWarning(c Case) string {
	if c.Recognition != Inconclusive || c.sharesMember() || c.unrelated() {
		return ""
	}
	return "cannot check whether the data belongs to a separate cluster with the same ID: none of its members is listed, and no voter responds on its peer port"
}
