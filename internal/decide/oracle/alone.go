package oracle

import (
	"fmt"
	"strings"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/peerurl"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// listedElsewhere returns the member in the data directory if the data lists it with other peer
// URLs than this host's. That list can be out of date, so it never justifies a refusal.
func listedElsewhere(c Case) (cluster.Member, bool) {
	for _, m := range c.Data.Members {
		if m.ID == c.Data.MemberID {
			return m, !peerurl.SameSet(m.PeerURLs, c.PeerURLs)
		}
	}
	return cluster.Member{}, false
}

// alone is why nobody answers though our own server was started with its data: it waits for
// a quorum, of those whom its data lists.
func alone(c Case) error {
	var others []string
	var held cluster.Member
	for _, m := range c.Data.Members {
		switch {
		case m.ID == c.Data.MemberID:
			held = m
		case !m.Learner:
			others = append(others, m.String())
		}
	}
	err := fmt.Errorf("%w; our own server was started with its data", c.Blind)
	if len(others) > 0 {
		err = fmt.Errorf("%w, and needs a quorum with %s", err, strings.Join(others, "; "))
	}
	switch {
	case held.ID != 0 && !held.Learner && len(others) == 0:
		return reason.Advise(err, "it is the only voter and needs nobody: look at its log")
	case held.ID != 0 && !peerurl.SameSet(held.PeerURLs, c.PeerURLs):
		return reason.Advise(fmt.Errorf("%w, who know it at %s", err, strings.Join(held.PeerURLs, " and ")),
			"start the servers of the others, too; where their addresses have changed as well, give so many hosts their old one that a quorum finds each other")
	}
	return reason.Advise(err, "it needs a quorum of the members: start the servers of the others, too")
}
