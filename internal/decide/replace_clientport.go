package decide

import (
	"fmt"
	"slices"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/peerurl"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// This file covers the removal of the only voter whose client port this host reaches. The cause is a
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
