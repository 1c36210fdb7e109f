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
	OneRemoved               // the cluster has removed one of them
)

// dataOrigin says which cluster has written this host's data.
type dataOrigin int

const (
	asIDsSay     dataOrigin = iota // the history is unknown, or adds nothing to the IDs
	foundedAgain                   // a new cluster of one has replaced the data of this host's listed member
	neverUsed                      // a separate cluster of one without client data
	twinCluster                    // any other separate cluster with the same ID
)

// dataOrigin compares the history of this host's data with the member list.
func (c Case) dataOrigin() dataOrigin {
	if !c.hasData() || c.ReadErr != nil {
		return asIDsSay
	}
	listed, _ := c.Snapshot.ByID(c.Data.MemberID)
	sameID := c.Data.ClusterID == c.Snapshot.ClusterID
	// If this call's own start has founded a cluster, the next start would do the same.
	mayArchive := c.LaunchedID() == 0 || c.LaunchedID() == c.Data.MemberID
	switch separate := c.separateClusterOfOne(); {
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
	alwaysAlone := len(c.History.Members) == 1 && c.History.Founder == c.Data.MemberID
	if !alwaysAlone {
		return false
	}
	m, listed := c.Snapshot.ByID(c.Data.MemberID)
	// Used data may have dropped former URLs.
	neverHadURL := c.History.NeverUsed && !peerurl.Overlap(m.PeerURLs, c.History.Members[0].PeerURLs)
	return c.Data.ClusterID != c.Snapshot.ClusterID || !listed || c.otherMemberStarted() || neverHadURL
}

func (c Case) otherMemberStarted() bool {
	return slices.ContainsFunc(c.Snapshot.Members, func(m cluster.Seen) bool { return m.ID != c.Data.MemberID && m.Started() })
}

// unrelated reports whether the data and the cluster have only the founder's ID in common. If no voter gave a usable
// response, it also requires that a server runs on the data, because the server of a removed member would have exited.
func (c Case) unrelated() bool {
	switch c.Recognition {
	case NoneKnown:
		return !c.sharesMember()
	case Inconclusive:
		return c.dataInUse() && !c.sharesMember()
	}
	return false
}

// dataInUse reports whether a running server has locked this host's data. It is false unless the history was read.
func (c Case) dataInUse() bool { return c.History.Locked }

// sharesMember reports whether the cluster lists a member of the data's history. A matching peer URL counts
// too, because a restore assigns new IDs. The URL of the data's own member is the exception: an entry with that URL
// and another ID may come from this host's join.
func (c Case) sharesMember() bool {
	for _, known := range c.History.Members {
		for _, m := range c.Snapshot.Members {
			if m.ID == known.ID && m.ID != c.History.Founder { // twins have the same founder ID
				return true
			}
			mayBeNewEntry := known.ID == c.Data.MemberID && m.ID != known.ID
			if !mayBeNewEntry && peerurl.Overlap(m.PeerURLs, known.PeerURLs) {
				return true
			}
		}
	}
	return false
}

// NeedsHistory reports whether Case.History can change a decision. It is false for a healthy
// member, because reading the history can take as long as reading the whole log.
func NeedsHistory(c Case) bool {
	if !c.hasData() {
		return false
	}
	if !c.dataListedHere() {
		return true
	}
	// The IDs match, but data that lists no other member may come from a new cluster of one.
	return len(c.Data.Members) < 2 && c.otherMemberStarted()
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
	if !needsRecognition(c) {
		return nil
	}
	own := c.Data.MemberID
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

// needsRecognition reports whether Case.Recognition can change a decision.
func needsRecognition(c Case) bool {
	own := c.Data.MemberID
	caughtUp := slices.ContainsFunc(c.History.Members, func(m cluster.Member) bool { return m.ID == own })
	switch {
	case !caughtUp, c.Snapshot.NoQuorum: // the history or the member list may be out of date
		return false
	case c.Data.ClusterID != c.Snapshot.ClusterID, c.dataListedHere(): // the IDs and peer URLs are enough
		return false
	}
	return !c.sharesMember() // the data may belong to a twin
}

// MayServeElsewhere reports whether Case.ServesElsewhere is needed. A confirmed removal does not rule that out,
// because the removed member may have been started with --force-new-cluster.
func MayServeElsewhere(c Case) bool {
	return c.dataInUse() && c.dataOwner(0) == removedData && !c.HasSeparateData()
}

// TwinWarning returns a warning if the data may belong to a separate cluster with the same ID (a twin), and
// the check could not run; otherwise "".
func TwinWarning(c Case) string {
	if c.Recognition != Inconclusive || c.sharesMember() || c.unrelated() {
		return ""
	}
	return "cannot check whether the data belongs to a separate cluster with the same ID: " +
		"none of its members is listed, and no voter responds on its peer port"
}
