package decide

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/peerurl"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// The following code covers the removal of the only voter whose client port this host reaches. The cause is a
// firewall, or members that all advertise 127.0.0.1.

// otherVoterServes reports whether a voter other than id has responded to this host on its client port.
func otherVoterServes(s cluster.Snapshot, id cluster.ID) bool {
	return slices.ContainsFunc(s.Voters(), func(v cluster.Seen) bool { return v.ID != id && v.Way == cluster.ClientPort })
}

// NeedsEndpoints reports whether the rules need Case.Endpoints, because the add after the removal of
// the old voter depends on the caller's endpoints.
func NeedsEndpoints(c Case) bool {
	return RemovedFirst(c) != 0 && !c.Snapshot.NoQuorum && !otherVoterServes(c.Snapshot, c.Old)
}

// hasOnlyReachableClientPort reports whether this host reaches the cluster only at the client port of old. An endpoint
// with another address may be a load balancer, which leads to the other voters after the removal.
// So it misses an endpoint that reaches only old, under an unlisted name.
func hasOnlyReachableClientPort(c Case, old cluster.Seen) bool {
	mayOutlastOld := func(e cluster.Endpoint) bool { return e.Status.ID != old.ID || !isClientPortOf(c.Snapshot, old, e.URL) }
	responds := old.Way == cluster.ClientPort || len(c.Endpoints) > 0
	return NeedsEndpoints(c) && responds && !slices.ContainsFunc(c.Endpoints, mayOutlastOld)
}

// isClientPortOf reports whether an endpoint at which m responds has m's client port, and an address of m's host.
func isClientPortOf(s cluster.Snapshot, m cluster.Seen, endpoint string) bool {
	clientURLs := slices.DeleteFunc(slices.Clone(m.ClientURLs), func(url string) bool { return isBalancer(s, m, url) })
	at := peerurl.ParseEndpoint(endpoint)
	onItsHost := at.Localhost() || at.HostIn(clientURLs) || at.HostIn(m.PeerURLs)
	return onItsHost && at.PortIn(clientURLs)
}

// isBalancer reports whether a client URL of m is routable, and another member advertises it too.
func isBalancer(s cluster.Snapshot, m cluster.Seen, url string) bool {
	advertises := func(other cluster.Seen) bool {
		return other.ID != m.ID && peerurl.Overlap(other.ClientURLs, []string{url})
	}
	return peerurl.Routable(url) && slices.ContainsFunc(s.Members, advertises)
}

// awaitClientPort decides whether to wait for the client port of a remaining voter; after is the case without old.
func awaitClientPort(after Case, old cluster.Member) Act {
	mayRespond := func(v cluster.Seen) bool { return !peerurl.OnlyLocal(v.ClientURLs, v.PeerURLs) }
	if slices.ContainsFunc(after.Snapshot.Voters(), mayRespond) {
		// The voter may be busy, or the network may recover.
		return rule("the client port of a remaining voter may still respond", WaitFor(old, reason.WithHint(
			reason.Within(reason.ErrUnreachable, fmt.Errorf(
				"%s must be removed first, but no other voter responds to this host on its client port", old)),
			"check that firewalls and routes let this host reach another voter's client URL, or run the call on that voter's host")))
	}
	// Their client URLs are loopback addresses, so waiting is useless.
	return rule("the remaining voters serve only their own hosts", refuse(old, reason.WithHint(
		reason.Within(reason.ErrEndpoint, fmt.Errorf(
			"%s must be removed first, but the other voters serve clients only on their own hosts", old)),
		"replace it from another voter's host; then archive its data, and start the new etcd yourself with the settings that the call reports")))
}

// EndsWithoutClientPort reports whether act is the last change of an Abort or a replacement, and
// may leave this host without a client port at which to confirm it.
func EndsWithoutClientPort(c Case, act Act) bool {
	endsReplacement := act.Order == AddFirst && act.Member.ID == c.Old && c.Served
	isLastChange := c.Cleanup.Cause == Aborted || endsReplacement
	return act.RemovesVoter() && isLastChange && !otherVoterServes(c.Snapshot, act.Member.ID)
}

// WithoutOld returns the case as it is after the removal of the old member.
func (c Case) WithoutOld() Case {
	old, _ := c.Snapshot.ByID(c.Old)
	return c.without(old)
}

// A broken voter that still responds never counts as dead. But a working voter responds to each heartbeat, and the
// leader counts those bytes. A firewall at this host cannot change that count.
const (
	brokenAfter    = 2 * cluster.DeadAfter
	sampleInterval = 5 * time.Second // a shorter silence is no failure
)

// Outage is a period in which one leader has received nothing from the old voter, and no other voter has failed.
type Outage struct {
	Since, At time.Time                   // of the first and the latest sample
	Leader    cluster.ID                  // 0 before the first sample
	Peers     map[cluster.ID]cluster.Peer // the leader's counters in the latest sample
}

// NeedsLeaderPeers reports whether the old voter may be blocking the replacement. One that seems healthy can still
// block the add or the start.
func NeedsLeaderPeers(c Case) bool {
	old, _ := c.Snapshot.ByID(c.Old)
	own, _ := c.Own()
	monitored := !old.Silence.Began.IsZero() && old.Silence.MetricsError == ""
	startIsLate := c.LaunchedID() == 0 && !own.Started() && c.Replacement.Voters > 2 && c.Snapshot.At.Sub(c.Replacement.Began) > addFollowsWithin
	return old.Voting() && !own.Voting() && (monitored || startIsLate && c.Snapshot.InContact(old))
}

// After returns the outage after a read of the cluster.
func (o Outage) After(c Case) Outage {
	s := c.Snapshot
	due := s.At.Sub(o.At) >= sampleInterval
	endsOutage := func(m cluster.Seen) bool {
		before, now := o.Peers[m.ID], c.LeaderPeers[m.ID]
		silent := now.Received == before.Received
		if m.ID == c.Old {
			return m.ID == s.Leader || !silent
		}
		hasFailed := !now.Active || now.Disconnected != before.Disconnected || due && silent
		return m.ID != s.Leader && hasFailed
	}
	switch {
	case c.LeaderPeers == nil: // the counters also cover this gap
	case o.Leader != s.Leader, slices.ContainsFunc(s.Voters(), endsOutage):
		o = Outage{Since: s.At, At: s.At, Leader: s.Leader, Peers: c.LeaderPeers}
	case due:
		o.At, o.Peers = s.At, c.LeaderPeers
	}
	return o
}

// outageBlocksJoin reports whether the join needs the removal of a voter that sends nothing. A server that has been
// started and can be promoted continues beside that voter.
func outageBlocksJoin(c Case) bool {
	proven := c.LeaderPeers != nil && c.Replacement.Outage.lasts()
	return proven && (c.LaunchedID() == 0 || blocked(c) != nil)
}

func (o Outage) lasts() bool { return o.At.Sub(o.Since) >= brokenAfter }

// mayLast reports whether an outage has begun, but is still too short.
func (o Outage) mayLast() bool { return o.At.After(o.Since) && !o.lasts() }

// A voter that keeps failing never counts as dead, and etcd accepts no add until it has been connected for five seconds.
// The leader's count of lost connections proves those failures: a firewall at this host cannot raise it, and it includes
// the failures between two reads, also those of the other voters.
const (
	flappingFor    = 2 * cluster.DeadAfter // how long no other voter may have failed
	flappingLosses = 2                     // the failure that began the count may be one of them
	rapidLosses    = 10                    // one restart counts up to three times, so this needs at least four
)

// Failures describes the old voter's connection to one leader, during a period in which no other voter has failed.
type Failures struct {
	Leader      cluster.ID            // 0 if there is no such period
	Since       time.Time             // its beginning
	Others      map[cluster.ID]uint64 // the lost connections of each other voter
	First, Last uint64                // those of the old voter, at the beginning and now
	Connected   bool
	ChangedAt   time.Time // when Last or Connected has changed; zero if neither has
}

// After returns the failures after a read of the cluster. Without the leader's metrics, the period ends.
func (f Failures) After(c Case) Failures {
	s, others := c.Snapshot, map[cluster.ID]uint64{}
	for _, m := range s.Voters() {
		if m.ID == c.Old {
			continue
		}
		peer := c.LeaderPeers[m.ID]
		if c.LeaderPeers == nil || !s.InContact(m) || m.ID != s.Leader && !peer.Active {
			return Failures{}
		}
		others[m.ID] = peer.Disconnected
	}
	old := c.LeaderPeers[c.Old]
	if f.Leader != s.Leader || !maps.Equal(f.Others, others) {
		return Failures{Leader: s.Leader, Since: s.At, Others: others, First: old.Disconnected, Last: old.Disconnected, Connected: old.Active}
	}
	if f.Last != old.Disconnected || f.Connected != old.Active {
		f.Last, f.Connected, f.ChangedAt = old.Disconnected, old.Active, s.At
	}
	return f
}

// recur reports whether the old voter is disconnected once more, and is the only voter that fails.
//
// A running voter behind a firewall counts as disconnected too, so a sign of life protects it. A voter that is restarted
// at once after each crash also has such a sign in every check, but its count keeps rising.
func (f Failures) recur(now time.Time, old cluster.Seen) bool {
	keepsRising := f.Last >= f.First+rapidLosses && now.Sub(f.ChangedAt) < cluster.LongestGap
	down := !f.Connected && (old.Silence.Sign == "" || keepsRising)
	return down && f.Last >= f.First+flappingLosses && now.Sub(f.Since) >= flappingFor
}

// needsSecondVoter completes the error of a change that a cluster of one voter cannot make. The promotion
// of a running learner ends that state, so the error is final only if no learner runs.
func needsSecondVoter(c Case, err error, finalHint string) error {
	if c.RunningLearner == 0 {
		return reason.WithHint(reason.Final(err), finalHint)
	}
	return reason.WithHint(err, fmt.Sprintf("retry when learner %s has been promoted", c.RunningLearner))
}

// NeedsRunningLearner reports whether act must be decided again with Case.RunningLearner.
func NeedsRunningLearner(c Case, act Act) bool {
	return reason.IsFinal(act.Why) && len(c.Snapshot.Learners()) > 0
}
