package decide

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/peerurl"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// The following code checks that the URLs of a running member lead to that member.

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

// Exposure is the evidence on whether a new member admits clients that the voters keep out. The caller's own Start hook
// reveals no settings, so this evidence exists only after the start.
type Exposure struct {
	Err         error // names the open URL; nil if none is known
	Unpublished bool  // the voters require TLS, and the member list lacks the running server's client URLs
	Pending     bool  // a client URL with https has not responded in time
	Settled     bool  // no URL is open, and the running server cannot change that
}

// NeedsExposure reports whether act must pass [ConfirmClosed]. A wait does so only if the client port responds,
// because a request to an unreachable port would delay every pass.
func NeedsExposure(c Case, act Act) bool {
	own, listed := c.Own()
	isNew := listed && own.ID != c.Old && (own.Learner || c.Entry.Newcomer)
	if !c.Joins() || !isNew || c.WrongServer != nil {
		return false
	}
	switch act.Do {
	case DoPromote, DoDone:
		return true
	case DoWait:
		return own.Way == cluster.ClientPort
	case DoRefuse:
		return c.Proof != nil
	default:
		return act.Order == AddFirst && act.Removal().ID == c.Old
	}
}

// ClientURLsMayBeOutdated reports whether the member list may show the client URLs of an earlier server of m. The
// operator may have corrected them, and a server publishes its URLs just before it serves.
func ClientURLsMayBeOutdated(c Case, m cluster.Seen) bool {
	mayHaveRestarted := c.TargetID == 0 && !c.Entry.AddedNow()
	return mayHaveRestarted && m.Way != cluster.ClientPort
}

// ConfirmClosed decides about a new member's ports. checkedFor is the time since the first request to them.
func ConfirmClosed(c Case, act Act, e Exposure, checkedFor time.Duration) Act {
	own, _ := c.Own()
	accepts := act.Do == DoPromote || act.Do == DoDone
	switch {
	case e.Err != nil:
		// Even a learner gives all keys to such a client.
		return rule("the new member admits any client", refuse(own.Member, e.Err))
	case accepts && e.Unpublished:
		// A learner can pass the promotion check before that.
		return rule("the new member's client URLs are still unknown", WaitFor(own.Member, reason.Wrapf(reason.ErrNotLive,
			"%s has yet to publish client URLs that all use TLS, like those of the voters", own.Member)))
	case accepts && e.Pending && c.Mode == Blocking && checkedFor < min(PortDelay, c.Policy.StallTimeout*9/10):
		// The port may be unreachable from this host, so the wait is limited.
		return rule("the new member's client port may still admit any client", WaitFor(own.Member, reason.Wrapf(reason.ErrNotLive,
			"the client port of %s has yet to show whether it requires a certificate", own.Member)))
	}
	return act
}
