package oracle

import (
	"fmt"
	"net"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/peerurl"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/version"
)

// releaseWithin is how long the host of another member gets to release a peer URL itself.
// etcd has no conditional update, so two hosts should not update one entry at the same time.
const releaseWithin = 15 * time.Second

// Responders holds, by peer URL, whether the server there is the member in the data directory.
// A URL without a response is missing.
type Responders map[string]cluster.Identity

func (r Responders) all(urls []string, among ...cluster.Identity) bool {
	return len(urls) > 0 && !slices.ContainsFunc(urls, func(u string) bool { return !slices.Contains(among, r[u]) })
}

// URLsToIdentify returns the URLs that Case.Responders must cover.
func URLsToIdentify(c Case) []string {
	held, ok := movedMember(c)
	_, taken := urlHolder(c, held.ID)
	switch {
	case ok && held.Silence.Sign != "":
		return slices.Concat(c.PeerURLs, without(held.PeerURLs, c.PeerURLs))
	case ok && taken:
		return c.PeerURLs
	}
	return nil
}

// movedMember returns the member in the data directory if it is listed with other peer URLs
// and the caller allows the update.
func movedMember(c Case) (cluster.Seen, bool) {
	held, listed := c.Snapshot.ByID(c.Data.MemberID)
	own := listed && holds(c, held.ID) && c.Data.ClusterID == c.Snapshot.ClusterID
	return held, own && c.Policy.UpdateAddress && c.Only == 0 && !peerurl.SameSet(held.PeerURLs, c.PeerURLs)
}

// urlHolder returns another member that is listed with one of this host's peer URLs.
func urlHolder(c Case, held cluster.ID) (cluster.Seen, bool) {
	for _, m := range c.Snapshot.Members {
		if m.ID != held && len(without(m.PeerURLs, c.PeerURLs)) < len(m.PeerURLs) {
			return m, true
		}
	}
	return cluster.Seen{}, false
}

// exchanging reports whether this host may take over a peer URL from another member. An entry
// that never started belongs to a pending join and keeps its URL, but it does not prevent a
// start that can restore the quorum.
func exchanging(c Case) bool {
	held, ok := movedMember(c)
	if !ok {
		return false
	}
	other, taken := urlHolder(c, held.ID)
	return taken && c.Old == 0 && (other.Started() || c.Snapshot.NoQuorum)
}

// runsHere reports whether the member in the data directory responds at all of this host's URLs.
func runsHere(c Case) bool { return c.Responders.all(c.PeerURLs, cluster.TheMember) }

// exchange decides for a host that has the former address of another member. The server is
// started first: that can restore the quorum, and its response proves that the other entry is
// out of date.
func exchange(c Case, held cluster.Seen, why error) Act {
	other, _ := urlHolder(c, held.ID)
	taken := reason.Of(why, "%s is listed with this host's peer URL", other.Member)
	switch {
	case slices.ContainsFunc(c.PeerURLs, func(u string) bool { return c.Responders[u] == cluster.AnotherMember }):
		return Refused(other.Member, reason.Advise(reason.Of(taken, "another member responds there"), "pass the peer URL of this host"))
	case c.Snapshot.NoQuorum:
		return missed(c, held, why)
	case runsHere(c):
		return release(c, held, other, taken)
	case failed(c):
		return Refused(held.Member, c.Exit)
	case c.Started == held.ID:
		return WaitFor(held.Member, reason.Advise(reason.Of(taken, "etcd was started and does not respond there yet"), "read etcd's log on this host"))
	}
	if act, open := originalMayRun(c, held, why); open {
		return act
	}
	return startMoved(c, held, "its data is intact; its peer URL is updated once it responds")
}

// release frees this host's peer URL, because etcd rejects a URL that another entry has. This
// host first gives up its own former URL, which the other host may be waiting for. If the other
// entry is still unchanged after releaseWithin, the URL is taken from it.
func release(c Case, held, other cluster.Seen, taken error) Act {
	free := c.PeerURLs
	for _, m := range c.Snapshot.Members {
		if m.ID != held.ID {
			free = without(free, m.PeerURLs)
		}
	}
	switch began := other.Silence.Began; {
	case !updatable(c, other):
		return Refused(other.Member, reason.Advise(reason.Of(taken, "the peer URL of a learner cannot be changed safely on etcd before 3.5.31 and 3.6.12"),
			"remove that learner, then call Join again"))
	case !peerurl.SameSet(held.PeerURLs, orPlaceholder(c, held.ID, free)):
		return park(c, held, free)
	case began.IsZero() || c.Snapshot.At.Sub(began) < releaseWithin:
		act := WaitFor(held.Member, reason.Advise(taken, fmt.Sprintf("call Join on the host of that member, or give this call more than %s", releaseWithin)))
		act.Suspect = other.ID
		return act
	}
	return park(c, other, without(other.PeerURLs, c.PeerURLs))
}

// updatable reports whether m keeps its role in an update (etcd #21694).
func updatable(c Case, m cluster.Seen) bool {
	return !m.Learner || everyCan(c.Snapshot, m.ID, version.SafeMemberUpdateOfLearner)
}

// park lists m with the URLs in keep only. A member with an unreachable URL still takes part in
// raft through the connections that it opens itself.
func park(c Case, m cluster.Seen, keep []string) Act {
	urls := orPlaceholder(c, m.ID, keep)
	return Act{Do: DoUpdate, Member: m.Member, PeerURLs: urls,
		Text: fmt.Sprintf("releasing its former peer URL; it is listed with %s until its host sets the new one", reason.Shown(urls[0]))}
}

// orPlaceholder returns urls or, because an entry needs a URL, an unused one on this host. It has
// one of the unassigned ports 4, 6, 8 and so on. A host name that does not resolve would block the
// start of new members.
func orPlaceholder(c Case, id cluster.ID, urls []string) []string {
	u, err := url.Parse(c.PeerURLs[0])
	if len(urls) > 0 || err != nil {
		return urls
	}
	for port := 4; len(urls) == 0; port += 2 {
		u.Host = net.JoinHostPort(u.Hostname(), strconv.Itoa(port))
		urls = without([]string{u.String()}, otherPeerURLs(c.Snapshot, id))
	}
	return urls
}
