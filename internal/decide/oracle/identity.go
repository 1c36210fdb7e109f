package oracle

import (
	"errors"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/peerurl"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// identify finds our entry: the one whose ID our data directory holds, else the
// one whose set of peer URLs is ours. Never by name, never by one URL of several.
func identify(c Case) (ours cluster.Seen, found bool, refused error) {
	switch {
	case c.Data.Kind == cluster.DataDamaged:
		return ours, false, damaged(c)
	case c.Data.Kind == cluster.DataMember && c.Data.ClusterID != c.Snapshot.ClusterID:
		return ours, false, reason.Of(reason.ErrForeignData, "it holds member %s of cluster %s, the endpoints are of cluster %s",
			c.Data.MemberID, c.Data.ClusterID, c.Snapshot.ClusterID)
	}
	byURL, listed := c.Ours()
	if c.Only != 0 && !listed {
		return byURL, false, nil // who has its URLs now is no matter
	}
	if c.Data.Kind == cluster.DataMember {
		byData, alive := c.Snapshot.ByID(c.Data.MemberID)
		if alive && (!listed || byData.ID != byURL.ID) {
			return ours, false, reason.Of(reason.ErrAddress, "our data is that of %s", byData.Member)
		}
	}
	return byURL, listed, conflicts(c, byURL)
}

func damaged(c Case) error { return reason.Of(reason.ErrDataDamaged, "%s", c.Data.Reason) }

// Ours is our entry in the list of this pass.
func (c Case) Ours() (cluster.Seen, bool) {
	if c.Only != 0 {
		return c.Snapshot.ByID(c.Only)
	}
	// If two entries have these URLs, the data directory identifies the right one.
	if m, ok := c.Snapshot.ByID(c.Data.MemberID); ok && holds(c, m.ID) && !m.Ghost && peerurl.SameSet(m.PeerURLs, c.PeerURLs) {
		return m, true
	}
	if exchanging(c) { // the entry with these URLs belongs to another host
		return cluster.Seen{}, false
	}
	return c.Snapshot.ByURLs(c.PeerURLs)
}

// conflicts refuses a name or an address that somebody else has.
func conflicts(c Case, ours cluster.Seen) error {
	if err := otherName(c, ours); err != nil {
		return err
	}
	own, err := reason.PeerURLs(c.PeerURLs)
	if err != nil {
		return err
	}
	if _, err := peerurl.Check(own, otherPeerURLs(c.Snapshot, ours.ID)); err != nil {
		var broken *peerurl.Error
		if errors.As(err, &broken) && broken.Rule == peerurl.RuleTaken {
			return partly(c, ours.ID, reason.Because(reason.ErrURLTaken, err))
		}
		return reason.InputOf(err)
	}
	return nil
}

// subject is whom such a refusal is about: who has our address, else our entry.
func subject(c Case, ours cluster.Seen, refused error) cluster.Member {
	own, err := reason.PeerURLs(c.PeerURLs)
	if err != nil || !errors.Is(refused, reason.ErrURLTaken) {
		return ours.Member
	}
	for _, m := range c.Snapshot.Members {
		if _, err := peerurl.Check(own, m.PeerURLs); err != nil && m.ID != ours.ID {
			return m.Member
		}
	}
	return ours.Member
}

// otherName refuses a member at our URLs that has run under another name: the address may be
// a mistake. Only our data shows that it is ours all the same.
func otherName(c Case, ours cluster.Seen) error {
	if c.Name == "" || !ours.Started() || ours.Name == c.Name || holds(c, ours.ID) {
		return nil
	}
	return reason.Of(reason.ErrOtherName, "%s is not %q, and %s", ours.Member, c.Name, runs(ours))
}

// runs says whether a member's server is known to run.
func runs(m cluster.Seen) string {
	switch m.Liveness {
	case cluster.Alive:
		return "it runs"
	case cluster.Dead:
		return "it does not run"
	}
	if m.Err == nil { // it was asked, and has had no time to answer
		return "whether it runs is not known yet"
	}
	return "nobody answers there"
}

// otherPeerURLs returns the URLs of all members except one and its duplicates.
func otherPeerURLs(s cluster.Snapshot, but cluster.ID) []string {
	var urls []string
	own, _ := s.ByID(but)
	for _, m := range s.Members {
		if m.ID != but && (own.Ghost || m.SharedPeerURL(own.Member) == "") {
			urls = append(urls, m.PeerURLs...)
		}
	}
	return urls
}
