package oracle

import (
	"slices"
	"strings"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/peerurl"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// moved decides where our data is that of a member listed under other URLs: its
// address changed. The entry is updated where the caller allows it. A learner
// below 3.5.31 or 3.6.12 is never: that would take its learner flag, and leave a
// member that the list calls a voter and raft does not (etcd #21694).
//
// Our data may be a copy, of a disk that was cloned, and the member alive where it is
// listed: two servers of one ID cost it its log. So its address is given away only where
// it could be removed: nobody answers at its listed URLs, nor has the leader heard of it.
// Or where it runs here already: when nobody answered, as after a power cut, its server was
// started with its data, and under what URLs it is listed was not known.
func moved(c Case, why error) Act {
	held, _ := c.Snapshot.ByID(c.Data.MemberID)
	other, taken := c.Snapshot.ByURLs(c.PeerURLs)
	switch dropped := without(held.PeerURLs, c.PeerURLs); {
	case taken && !exchanging(c):
		return Refused(other.Member, reason.Advise(reason.Of(why, "and %s has ours", other.Member), misplaced(other.Member)))
	case len(dropped) > len(without(c.PeerURLs, held.PeerURLs)):
		return Refused(held.Member, reason.Advise(reason.Of(why, "it has %s as well", strings.Join(dropped, " and ")), "name all of its peer URLs"))
	case !c.Policy.UpdateAddress:
		return Refused(held.Member, why)
	case !updatable(c, held):
		return Refused(held.Member, reason.Advise(reason.Of(why, "it is a learner, and a server below 3.5.31 or 3.6.12, or of unknown version, would lose its role (etcd #21694)"),
			"remove it, and join anew under the new address"))
	case exchanging(c):
		return exchange(c, held, why)
	case c.Snapshot.NoQuorum:
		return missed(c, held, why)
	}
	if err := conflicts(c, held); err != nil {
		return Refused(held.Member, err)
	}
	if err := occupied(c); err != nil && !ourOwn(c) {
		return Refused(held.Member, err)
	}
	if act, open := originalMayRun(c, held, why); open && !c.Here && !runsHere(c) {
		return act
	}
	return Act{Do: DoUpdate, Member: held.Member, Text: why.Error()}
}

// originalMayRun waits or refuses until the member is known to have left its listed address:
// it is dead, or another etcd server responds there.
func originalMayRun(c Case, held cluster.Seen, why error) (Act, bool) {
	switch q := held.Silence; {
	case held.Liveness == cluster.Alive:
		return elsewhere(held, why, "it answers where it is listed"), true
	case c.Responders.all(without(held.PeerURLs, c.PeerURLs), cluster.AnotherMember, cluster.AnotherCluster):
		return Act{}, false
	case q.Sign != "":
		return elsewhere(held, why, q.Sign), true
	case q.Unheard(c.Snapshot.At):
		return unheard(held, why, q), true
	case !c.Snapshot.Dead(held):
		return untilProven(c, held, why, cluster.DeadAfter), true
	}
	return Act{}, false
}

// startMoved starts the member with this host's peer URLs instead of the listed ones.
func startMoved(c Case, held cluster.Seen, why string) Act {
	m := held.Member
	m.PeerURLs = c.PeerURLs
	return StartIt(m, why)
}

// missed decides where our address changed and the cluster has no quorum, which may be for
// want of our member. No address can be changed then; but a server dials the others too, so
// that those who find one of its addresses unchanged have their quorum once it runs.
func missed(c Case, held cluster.Seen, why error) Act {
	switch {
	case held.Liveness == cluster.Alive && c.Started != held.ID && !runsHere(c):
		return elsewhere(held, why, "it answers where it is listed")
	case restarts(c, held):
		return startMoved(c, held, "its data is intact, and the cluster has no quorum without it")
	case failed(c):
		return Refused(held.Member, c.Exit)
	}
	return WaitFor(held.Member, reason.Advise(noQuorum(c, "an address can be changed only with one; "+why.Error()),
		"bring the voters that are named back, enough of them under their old addresses"))
}

// misplaced is what to do where our data is one member's and our address another's. Where
// the disks of two hosts were exchanged, neither member is a leftover.
func misplaced(other cluster.Member) string {
	if other.Started() {
		return "if the hosts have new addresses, call Join with Config.UpdateAddress; if this disk is a copy, give the host its own disk"
	}
	return "remove that one if it is a leftover, or give this host an address of its own"
}

// elsewhere refuses where the member whose data we hold runs under its old address.
func elsewhere(held cluster.Seen, why error, lives string) Act {
	return Refused(held.Member, reason.Advise(reason.Of(why, "%s", lives), "stop that server first; if what is here is a copy of its disk, move it aside"))
}

// without are the URLs that are in none of the others' spellings.
func without(urls, others []string) []string {
	return slices.DeleteFunc(slices.Clone(urls), func(u string) bool {
		return slices.ContainsFunc(others, func(other string) bool { return peerurl.Same(u, other) })
	})
}

// partly says of which member our URLs are a part, and what is missing to be it.
func partly(c Case, ours cluster.ID, err error) error {
	for _, m := range c.Snapshot.Members {
		missing := without(m.PeerURLs, c.PeerURLs)
		if m.ID != ours && len(missing) > 0 && len(missing) < len(m.PeerURLs) {
			return reason.Advise(reason.Of(err, "to be %s, name %s as well", m.Member, strings.Join(missing, " and ")), "name all of its peer URLs")
		}
	}
	return err
}
