package member

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/peerurl"
)

// warnOfNetwork warns of this host's network before the first change, and before a hook approves that change.
func (op *operation) warnOfNetwork(ctx context.Context, d *decision) {
	startsLearner := d.act.Do == DoStart && d.act.Member.Learner
	changes := d.act.Writes() || d.act.Do == DoArchive || startsLearner
	if !changes || d.facts.Effect != decide.NothingSent || ctx.Err() != nil {
		return
	}
	op.report.warnAll(decide.NetworkWarnings(d.facts))
}

// warnOfEvenVoters warns of an even number of voters if the request for act has made the joining member a voter.
// Before that request the number is unknown, because a simultaneous join can come first.
func (op *operation) warnOfEvenVoters(c decide.Case, act decide.Act) {
	entry := op.journal.Entry
	promoted := act.Do == DoPromote && entry.Promotion.InFlight()
	added := act.Do == DoAddVoter && entry.AddedNow()
	if promoted || added {
		op.report.warn(decide.EvenWarning(c, act))
	}
}

// warnOfShortDeadline warns if ctx ends before a member can be proven dead.
func (op *operation) warnOfShortDeadline(ctx context.Context, wait decide.Act) {
	deadline, limited := ctx.Deadline()
	if !limited || op.goal.Stepping() { // the next Step continues the proof
		return
	}
	proof, ok := errors.AsType[*cluster.SilenceError](wait.Why)
	if !ok || !proof.Member.Started() {
		return
	}
	if remaining := proof.Needs - proof.For; time.Until(deadline) >= remaining {
		return
	}
	op.report.warn(fmt.Sprintf("the deadline is too short: proving that %s is dead takes %s, and each call starts over; allow more time",
		proof.Member, proof.Needs))
}

// warnOfOwnLearner names each learner that an Abort without effect may have been meant for. A learner
// has no name until it starts, so its host counts too.
func (op *operation) warnOfOwnLearner(s cluster.Snapshot) {
	data := op.journal.Cleanup.Leftover
	if data.ClusterID != 0 && s.ClusterID != 0 && data.ClusterID != s.ClusterID {
		op.report.warn(fmt.Sprintf("this host's data belongs to member %s of cluster %s, but the endpoints lead to cluster %s; "+
			"to abort that member's join, correct the endpoints",
			data.MemberID, data.ClusterID, s.ClusterID))
	}
	for _, m := range s.Members {
		if !m.Learner {
			continue
		}
		sameName := m.Started() && m.Name == op.goal.Name
		sameHost := !m.Started() && slices.ContainsFunc(m.PeerURLs, op.onOwnHost)
		ownsData := m.ID == data.MemberID
		if sameName || sameHost || ownsData {
			op.report.warn(fmt.Sprintf("%s was kept, because it has another peer URL; to abort its join, pass that URL", m.Member))
		}
	}
}

// onOwnHost reports whether a URL has the host of one of the joining member's peer URLs.
func (s *scope) onOwnHost(raw string) bool {
	host := peerurl.ParseEndpoint(raw).Host()
	return slices.ContainsFunc(s.goal.PeerURLs, func(peer string) bool { return peerurl.ParseEndpoint(peer).Host() == host })
}
