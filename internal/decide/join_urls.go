package decide

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/peerurl"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// This file checks that the URLs of a running member lead to that member.

// ErrOtherClustersURL is the reason for a wait instead of a refusal. After a correction, the member list keeps the former
// client URLs until the server has published the new ones.
var ErrOtherClustersURL = errors.New("a server of another cluster responds at its client URLs")

// vouchesForURLs reports whether the operation must fail if the URLs of its running voter are unusable. It is false for
// the join at each boot, because a program may stop etcd after an error, and the quorum may need that voter.
func (c Case) vouchesForURLs() bool {
	if c.Restarts {
		return !c.MustStop // the restart may be the repair
	}
	if old, listed := c.Snapshot.ByID(c.Old); listed {
		return c.Snapshot.InContact(old) // a dead voter is removed first, and the check follows
	}
	return c.Entry.Newcomer || c.unfinishedJoin()
}

// checkClientURLs returns an error if urlErr shows a server of another cluster at the client URLs of m. That is no
// evidence for a loopback URL, or if the voters' URLs fail too, because this host may then see another network.
func checkClientURLs(c Case, m cluster.Member, urlErr error) error {
	wrong, ok := errors.AsType[*cluster.WrongServerError](urlErr)
	otherCluster := ok && wrong.GotCluster != 0 && wrong.GotCluster != wrong.Cluster
	reachesVoter := slices.ContainsFunc(otherVoters(c.Snapshot, m), cluster.Seen.Answered)
	sameNetwork := reachesVoter && !peerurl.OnlyLocal(m.ClientURLs, m.PeerURLs)
	if !otherCluster || !sameNetwork {
		return nil
	}
	state := " serves, but "
	if m.Learner {
		state = " has caught up, but "
	}
	err := fmt.Errorf("%s%s%w (cluster %s at %s)", m, state, ErrOtherClustersURL, wrong.GotCluster, strings.Join(m.ClientURLs, ","))
	return reason.WithHint(reason.Within(reason.ErrWrongCluster, err),
		"correct its --advertise-client-urls and restart its etcd, because clients that follow the member list would write to that cluster")
}

// NeedsDialCheck reports whether act rests on a voter that serves, so that Case.Undialled can prevent it.
func NeedsDialCheck(c Case, act Act) bool {
	return c.Served && c.vouchesForURLs() && act.Do != DoWait && act.Do != DoRefuse
}

func undialledError(m cluster.Member) error {
	return reason.WithHint(reason.Wrapf(reason.ErrOneWay, "%s serves, but no other voter can connect to its peer port", m),
		"check its peer URL, --listen-peer-urls, firewall and peer certificate, "+
			"and its log for a rejected connection (the leader's certificate must cover the address that it dials from)")
}
