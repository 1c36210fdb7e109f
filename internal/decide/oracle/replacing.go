package oracle

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// Order is which half of a replacement comes first.
type Order string

const (
	AddFirst    Order = "add first"    // the old member stays until the new one votes and serves
	RemoveFirst Order = "remove first" // the old one goes before the new one is added
)

// Replacing decides how the member c.Old gives way to ours. It is level-triggered like
// [Next], whose table decides all of the join: what is in the list tells which half is
// done.
//
//	old      new                 next
//	listed   votes and serves    the old one is removed
//	listed   anything else       by the order, see below
//	gone     anything            that is proven, then the join goes on to its end
//
// Why no order costs the quorum, or leaves less than there was:
//
//   - Add first touches no voter. The new member gets its vote through the gate, which
//     counts it as failing, and the old one goes only once the new one serves and the
//     forecast without the old one holds. Wherever this ends, as many voters live as
//     before, or more.
//   - Remove first of a member that is not in contact takes nobody that the quorum counts
//     on: live voters stay as many, and the quorum gets smaller or stays. It is chosen
//     only where to add first cannot be, and only if the join can go on afterwards, by
//     the same rules asked of the cluster without the old member: else the cluster would
//     be left with a hole that nobody may fill.
//   - Remove first of a member that is in contact is chosen only where nothing else is
//     possible, for it has the address, the name or the data directory of the new one, and
//     the rest keeps its quorum. No voter may fail then, perhaps, until the new one votes;
//     the caller has asked for it.
//
// Where neither holds, it is refused, and the refusal names what would be possible. That
// a voter does not answer for a moment is no fact: nobody is removed first for it, and
// nothing refused, before all looks of [settled] have found the same, unless the host itself
// says that it is dead.
func Replacing(c Case, s Strategy) Act {
	if c.Blind != nil {
		return replacingBlind(c, s)
	}
	if act, open := vanished(c); open {
		return act
	}
	old, listed := c.Snapshot.ByID(c.Old)
	switch {
	case listed && c.Snapshot.NoQuorum:
		return replacingWithoutQuorum(c, s)
	case !listed && !c.Snapshot.NoQuorum && !c.Absent[c.Old].Proven():
		return prove(c, c.Old)
	case !listed:
		return Next(c, s)
	case !old.Learner && c.Policy.OnlyLearner:
		return Removal(c, old.ID) // which refuses it, before another has come for it
	case !old.Learner && c.Policy.ReturnAt == CaughtUp:
		return Refused(old.Member, reason.Advise(reason.Of(reason.ErrVoter, "%s, and Config.ReturnAt would leave a learner in its place", old.Member),
			"leave Config.ReturnAt as it is: CaughtUp is for the place of a learner"))
	}
	if why := inTheWay(c, old); why != "" {
		return removeFirst(c, s, old, why)
	}
	return addFirst(c, s, old)
}

// settled is for how long a replacement must have been hindered before that decides
// anything: as long as it takes to call a member dead. A question whose answer was lost is
// asked anew after twenty seconds.
const settled = cluster.DeadAfter

// unsettled reports whether what hinders a replacement may pass still. The host's own word
// that whoever is missing is dead needs no time.
func unsettled(c Case) bool {
	missing := slices.DeleteFunc(c.Snapshot.Voters(), c.Snapshot.InContact)
	allDead := len(missing) > 0 && !slices.ContainsFunc(missing, func(m cluster.Seen) bool { return m.Liveness != cluster.Dead })
	return c.Hindered < settled && !allDead
}

// Hindered reports whether a replacement cannot begin as the cluster is: to add first is
// blocked, or who is in the way cannot go.
func Hindered(c Case, s Strategy) bool {
	old, listed := c.Snapshot.ByID(c.Old)
	switch {
	case !listed || c.Blind != nil || c.Snapshot.NoQuorum:
		return false
	case inTheWay(c, old) != "":
		return Removal(c, old.ID).Do == DoRefuse || blocked(c.without(old), s) != nil
	}
	return blocked(c, s) != nil
}

// replacingBlind is where nobody can be asked. The data of the old member is not to be
// started any more; all else is the join's.
func replacingBlind(c Case, s Strategy) Act {
	if holds(c, c.Old) {
		return WaitFor(cluster.Member{}, c.Blind)
	}
	return Next(c, s)
}

// replacingWithoutQuorum leaves the list alone. A new member that is in it may be what the
// quorum waits for.
func replacingWithoutQuorum(c Case, s Strategy) Act {
	if ours, found := c.Ours(); found && ours.ID != c.Old {
		return Next(c, s)
	}
	return WaitFor(cluster.Member{}, noQuorum(c, "nobody can be replaced"))
}

// inTheWay is why the old member must go before the new one can be added; empty: it need not.
func inTheWay(c Case, old cluster.Seen) string {
	_, found := c.Ours()
	switch {
	case len(without(old.PeerURLs, c.PeerURLs)) < len(old.PeerURLs):
		return "it has the new one's peer URL"
	case c.Name != "" && old.Name == c.Name:
		return "it has the new one's name"
	case holds(c, old.ID):
		return "the new one's data directory is its"
	case old.Learner && !found:
		return "it is a learner: nothing counts on it, and it may hold the slot"
	}
	return ""
}

// addFirst goes on with the join while the old member stays, and removes it at the end.
func addFirst(c Case, s Strategy, old cluster.Seen) Act {
	if c.Policy.ReturnAt == Promoted {
		c.Policy.ReturnAt = Serving
	}
	switch why := blocked(c, s); {
	case why == nil:
	case c.Snapshot.InContact(old):
		return noOrder(c, fmt.Sprintf("to add first: %v; to remove first: %s is in contact, and a live voter goes only once another has taken its place", why, old.Member))
	case unsettled(c):
		wait := WaitFor(old.Member, why)
		wait.Suspect = old.ID // is it silent, or silent to us only?
		return wait
	case old.Silence.Sign != "":
		return noOrder(c, fmt.Sprintf("to add first: %v; to remove first: %s lives, for %s", why, old.Member, old.Silence.Sign))
	default:
		return removeFirst(c, s, old, "it is not in contact, and nobody can be added before it is gone")
	}
	act, because := Next(c, s), "the old member stays until the new one votes and serves"
	if act.Do == DoDone {
		if keep, stays := notInItsPlace(c, old, act.Member); stays {
			return keep
		}
		act, because = Removal(c, old.ID), "the new member votes and serves"
		if act.Text == askedTo {
			act.Text = because
		}
	}
	return act.ordered(AddFirst, because)
}

// notInItsPlace keeps a live voter where the cluster would have fewer than this call found,
// and bear less than it does now. At once where the new one votes already and this call did
// not start it: a wrong URL or ID would make three voters two. Else others have gone
// meanwhile, to be replaced perhaps, and that is waited for.
func notInItsPlace(c Case, old cluster.Seen, ours cluster.Member) (act Act, stays bool) {
	f := cluster.Foresee(c.Snapshot, cluster.ToRemove, old.Member)
	if c.Noted.ID == ours.ID || f.VotersAfter >= c.Found || f.MarginAfter >= f.Margin {
		return Act{}, false
	}
	if c.Started == ours.ID {
		return fewer(c, old, f), true
	}
	return Refused(ours, reason.Advise(reason.Of(reason.ErrQuorumAtRisk, "%s votes already, and nothing shows that it came for %s: %s", ours, old.Member, f),
		"check the peer URL and the ID of the old member; if it did come in its place, Remove the old one")), true
}

// fewer waits for the voters that this call has found and that are not there any more.
func fewer(c Case, old cluster.Seen, f cluster.Forecast) Act {
	return WaitFor(old.Member, reason.Advise(reason.Of(reason.ErrQuorumAtRisk, "there were %d voters when this began, and somebody else has removed one: %s", c.Found, f),
		"let whoever replaces another member finish first; if there are to be fewer, Remove "+old.Member.String()))
}

// removeFirst removes the old member if the rest can bear it and the join can go on.
func removeFirst(c Case, s Strategy, old cluster.Seen, why string) Act {
	act, after := Removal(c, old.ID), c.without(old)
	if act.Do == DoRefuse {
		return noOrder(c, fmt.Sprintf("it would have to be removed first, for %s: %v", why, act.Why))
	}
	if err := blocked(after, s); err != nil {
		return noOrder(c, fmt.Sprintf("%s; and were it removed first, the new one could not take its place: %v", why, err))
	}
	if holds(c, old.ID) && !c.Policy.Rejoin {
		return Refused(old.Member, reason.Of(reason.ErrRemoved, "it would be once %s is removed to be replaced", old.Member))
	}
	next := Next(after, s)
	_, found := after.Ours()
	if next.Do == DoRefuse || next.Do == DoWait && !found {
		return next // nobody is removed for a join that cannot be
	}
	if c.Snapshot.InContact(old) && !old.Learner {
		if f := cluster.Foresee(c.Snapshot, cluster.ToRemove, old.Member); f.VotersAfter < c.Found-1 {
			return fewer(c, old, f) // one at a time
		}
		if holders := after.Snapshot.Learners(); !found && len(holders) > 0 && s.Absent(after).Do == DoAddLearner {
			return untilSlotIsFree(after, holders)
		}
	}
	if act.Do == DoRemove {
		act.Text = why
	}
	return act.ordered(RemoveFirst, why)
}

// untilSlotIsFree keeps a voter that lives while another learner is there. How many etcd
// takes only its refusal of an add tells, and that would come once the voter is gone: its
// place would stay empty for as long as the other learner stays one.
func untilSlotIsFree(after Case, holders []cluster.Seen) Act {
	act := slot(after, holders)
	if errors.Is(act.Why, reason.ErrSlotTaken) {
		act.Why = reason.Advise(act.Why, "finish that learner (learner.Promote) or remove it first; where the servers take more than one (--max-learners), Remove the old member, and Join")
	}
	return act
}

// ordered is the act as one half of a replacement.
func (a Act) ordered(o Order, because string) Act {
	a.Order, a.Because = o, because
	return a
}

// blocked is why our member cannot become a voter of the cluster as it is, as far as that
// hangs on who lives; nil: nothing is in its way, or it votes.
func blocked(c Case, s Strategy) error {
	ours, found := c.Ours()
	switch {
	case found && !ours.Learner:
		return nil
	case found:
		return promotable(c, ours.Member)
	}
	act := s.Absent(c)
	switch {
	case errors.Is(act.Why, reason.ErrQuorumAtRisk):
		return act.Why
	case act.Do == DoAddVoter:
		return accepted(c, cluster.Foresee(c.Snapshot, cluster.ToAddVoter, cluster.Member{}))
	case act.Do != DoAddLearner:
		return nil // not for want of live voters: Next tells why
	}
	if err := accepted(c, cluster.Foresee(c.Snapshot, cluster.ToAddLearner, cluster.Member{})); err != nil {
		return err
	}
	return promotable(c, cluster.Member{Learner: true})
}

func promotable(c Case, m cluster.Member) error {
	f := cluster.Foresee(c.Snapshot, cluster.ToPromote, m)
	if err := allowed(c, f); err != nil {
		return err
	}
	return accepted(c, f)
}

// accepted is the server's refusal of a change, if it will refuse.
func accepted(c Case, f cluster.Forecast) error {
	if f.Refused == "" {
		return nil
	}
	return atRisk(c, f)
}

// without is the case as it will be once a member is removed.
func (c Case) without(m cluster.Seen) Case {
	s := c.Snapshot
	s.Members = nil
	for _, other := range c.Snapshot.Members {
		if other.ID != m.ID {
			s.Members = append(s.Members, other)
		}
	}
	if ours, found := c.Ours(); found && ours.ID == m.ID {
		c.Started, c.Knocks = 0, nil // what answers at our URLs is the one that goes
	}
	c.Snapshot = s
	return c
}

// noOrder refuses, and names what would make it possible.
func noOrder(c Case, why string) Act {
	err := beside(c, reason.Of(reason.ErrQuorumAtRisk, "no order is safe: %s", why))
	if advice := wouldDo(c); advice != "" {
		err = reason.Advise(err, advice)
	}
	if unsettled(c) {
		return WaitFor(cluster.Member{}, err)
	}
	old, _ := c.Snapshot.ByID(c.Old)
	return Refused(old.Member, err)
}

// wouldDo is what to do first where no order is safe.
func wouldDo(c Case) string {
	var lines []string
	for _, m := range c.Snapshot.Voters() {
		switch {
		case c.Snapshot.InContact(m):
			continue
		case m.ID == c.Old && m.Silence.Sign != "":
			lines = append(lines, "let this host reach "+m.Member.String())
			continue
		case m.ID == c.Old:
			continue
		}
		line := "bring " + m.Member.String() + " back"
		switch f := cluster.Foresee(c.Snapshot, cluster.ToRemove, m.Member); {
		case f.Unseen:
			line = "let this host reach " + m.Member.String()
		case f.Safe() && f.Refused == "":
			line += ", or remove it if it is dead for good"
		}
		lines = append(lines, line)
	}
	elsewhere := c
	elsewhere.Name, elsewhere.PeerURLs, elsewhere.Data = "", nil, cluster.DataInfo{}
	old, _ := c.Snapshot.ByID(c.Old)
	if inTheWay(c, old) != "" && blocked(elsewhere, Learning{}) == nil {
		lines = append(lines, "give the new member a name, a peer URL and a data directory of its own, so that it is added before the old one goes")
	}
	return strings.Join(lines, "; ")
}
