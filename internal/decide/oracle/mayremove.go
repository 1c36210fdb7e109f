package oracle

import (
	"errors"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/peerurl"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// mayRemove decides whether a member goes that nobody has asked us to remove: another
// one of our name, a holder of the slot, our own entry whose data is lost or that is a
// leftover. It is the only place that does, and why is what wants it gone.
//
// It goes only if the forecast agrees and it is dead, or never ran, by a proof of
// package cluster's. A learner that answers, a voter that is only silent, an entry whose
// data is ours: they stay. Where the proof takes time, that is waited for; where
// anything speaks for the member, or nothing can be learned, it is refused.
//
// One thing needs no proof: our own learner whose server panics on "tocommit". It has
// lost the log that the others remember, and can only panic again. A voter that does, as
// one whose disk was restored from an old backup, goes once it is proven dead.
func mayRemove(c Case, m cluster.Seen, why error) Act {
	proven, needs := proof(c, m)
	act := RemoveIt(c, m.Member, why.Error())
	switch q := m.Silence; {
	case act.Do == DoRefuse, m.Learner && crashes(c, m):
		return act
	case holds(c, m.ID) && !crashes(c, m):
		return Refused(m.Member, reason.Advise(reason.Of(why, "our own data directory is its"), "start it under its own peer URLs, or move its data aside"))
	case m.Ghost:
		act.Text += ": it is a ghost"
		return act
	case m.Liveness == cluster.Alive:
		return stays(m, why, "it answers")
	case proven && m.Started():
		act.Text += ": it is dead"
		return act
	case proven:
		act.Text += ": it does not run"
		return act
	case q.Sign != "":
		return stays(m, why, "it is not dead: "+q.Sign)
	case q.Unheard(c.Snapshot.At):
		return unheard(m, why, q)
	}
	return untilProven(c, m, why, needs)
}

// stays refuses to remove whoever lives. The policy that would have it removed is set, so
// the hint is not to set it.
func stays(m cluster.Seen, why error, lives string) Act {
	hint := "it lives: remove it by Remove if that is meant"
	switch {
	case errors.Is(why, reason.ErrNameTaken):
		hint = "it lives: choose another name, or remove it by Remove first"
	case errors.Is(why, reason.ErrDataLost):
		hint = "it lives, on data of its own: check what Config.DataDir looks at, and whether the peer URL is another host's"
	case errors.Is(why, reason.ErrVoter):
		hint = "it is starting, or its URL is another host's: wait until it has published its name, and Join again"
	}
	return Refused(m.Member, reason.Advise(reason.Of(why, "%s", lives), hint))
}

// unheard refuses to call anybody dead of whom nothing can be learned.
func unheard(m cluster.Seen, why error, q cluster.Silence) Act {
	return Refused(m.Member, reason.Advise(reason.Of(why, "it is not known to be dead: %s", q.Deaf),
		"let this host read the leader's metrics, at its client URL (ClientConfig.ClientTLS), or let ClientConfig.Alive tell whether it lives"))
}

// proof is whether m is dead or never ran, and how long a silence that takes.
func proof(c Case, m cluster.Seen) (proven bool, needs time.Duration) {
	if m.Started() {
		return c.Snapshot.Dead(m), cluster.DeadAfter
	}
	hostSeen := peerurl.SameSet(m.PeerURLs, c.PeerURLs) &&
		(c.Data.Kind == cluster.DataEmpty || c.Data.Kind == cluster.DataMember && c.Data.MemberID != m.ID)
	if hostSeen {
		return c.Snapshot.NotRunning(m, true), cluster.DeadAfter
	}
	return c.Snapshot.NotRunning(m, false), cluster.UnseenAfter
}

// untilProven waits for a silence to last.
func untilProven(c Case, m cluster.Seen, why error, needs time.Duration) Act {
	silent := m.Silence.Unbroken(c.Snapshot.At)
	if needs == cluster.UnseenAfter {
		silent = c.Snapshot.At.Sub(m.Since)
	}
	if silent >= needs { // it is old enough, and has not been listened for that long
		silent, needs = m.Silence.Newest.Sub(m.Silence.Still), cluster.DeadAfter
	}
	apart := c.Apart
	if !m.Started() {
		apart = 0 // looks may be far apart
	}
	act := WaitFor(m.Member, &cluster.SilenceError{Why: why, Member: m.Member, For: silent, Needs: needs, Apart: apart})
	act.Suspect = m.ID
	return act
}

// crashes reports whether m is our own member whose server, started by this call, has
// ended because its log lacks what the others remember.
func crashes(c Case, m cluster.Seen) bool {
	return c.Exit != nil && c.Started == m.ID && c.Exit.LostLog()
}

// holds reports whether our data directory is that of this member.
func holds(c Case, id cluster.ID) bool {
	return c.Data.Kind == cluster.DataMember && c.Data.MemberID == id
}
