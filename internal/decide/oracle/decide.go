package oracle

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// Case is all that a decision depends on: what a pass has found, what the caller
// wants, and the little that only this call can know.
type Case struct {
	Snapshot cluster.Snapshot
	Name     string           // empty: any, for a member that is known by its ID
	PeerURLs []string         // ours, as the caller spells them
	Only     cluster.ID       // the one member that this is about; 0: whoever has our URLs
	Unmet    bool             // no look has ever shown that one
	Data     cluster.DataInfo // what our data directory holds
	Policy   Policy
	Old      cluster.ID    // whose place ours is to take; 0: nobody's
	Found    int           // voters there were when this replacement began
	Hindered time.Duration // for how long all looks have found that this cannot begin

	DataIndex  uint64     // the raft index that Data has applied, if its member is unlisted; 0: unknown
	Responders Responders // the servers at URLsToIdentify

	Noted     Belief     // by an earlier call of this host
	Blind     error      // why nobody could be asked; nil: Snapshot is what was found
	Meant     cluster.ID // of Blind: the cluster that is, by the caller's word or earlier looks; 0: nobody has said
	Started   cluster.ID // the entry that Start was called for by this call
	Unshown   bool       // no list has shown that entry yet, since the add was answered
	Removing  cluster.ID // whom this call has asked to be removed, and nobody has said that it is
	Absent    map[cluster.ID]Absence
	Unheard   bool               // this call has sent an add that nobody has answered
	Carried   string             // what that was sent on
	SlotLimit int                // learners in the cluster when etcd last said "too many"; 0: it never did
	Proof     *Proof             // of a read through our learner in this pass
	Stranger  error              // who answers at our peer URLs in our member's place, nil if nobody does
	Served    bool               // our voter answered a linearizable list in this pass
	Unserved  error              // why that does not count, nil if it was not asked
	Unsized   bool               // our learner has not told its quota yet, and may
	Survey    *Survey            // of this pass, nil if nothing was asked
	Initial   string             // the initial cluster a start would get now
	Given     string             // the one that the last start got; empty: there was none
	Starts    int                // how often Start was called for the entry
	Replaced  bool               // this call has removed an entry of ours because its log was lost
	Knocks    []Knock            // at our URLs in this pass, nil if nobody knocked
	Here      bool               // the member whose data we hold answers at our URLs, though it is listed under others
	CanStop   bool               // there is a hook that stops the server of our host
	Leaving   bool               // this call has removed or stopped a member there a moment ago
	Exit      *cluster.ExitError // how the server process that was started ended; nil: it runs, or nobody knows
	Progress  cluster.Progress
	Way       cluster.Way   // whether the leader reaches our member by its own dials
	Unreached bool          // the leader had no connection to it when last asked
	Voteless  time.Duration // for how long our voter's own metrics have called it a learner; 0: they do not
	// Began is when the voters' processes started, by their own word; nil: nobody has asked.
	Began map[cluster.ID]time.Time
	Apart time.Duration // how far apart the Steps of an operator come, where that is too far for a proof
}

// Do is what an act does.
type Do string

const (
	DoRefuse     Do = "refuse"
	DoProve      Do = "prove absence"
	DoWait       Do = "wait"
	DoAddLearner Do = "add learner"
	DoAddVoter   Do = "add voter"
	DoRemove     Do = "remove"
	DoUpdate     Do = "update peer URLs"
	DoArchive    Do = "archive"
	DoStart      Do = "start"
	DoPromote    Do = "promote"
	DoMoveLeader Do = "move leader"
	DoDone       Do = "done"
)

// Act is the one thing to do next.
type Act struct {
	Do     Do
	Member cluster.Member // the entry concerned, of DoRefuse whom the refusal is about; zero for an add
	Why    error          // of DoRefuse the error; of DoWait what is missing
	Text   string         // for a person
	Absent cluster.ID     // of DoProve: whose absence
	// Suspect is whose death, or never having run, is waited for to be proven: the
	// looks from now on listen for it. 0: nobody's.
	Suspect cluster.ID
	// PeerURLs are the temporary URLs that DoUpdate sets. Nil means the URLs of this host.
	PeerURLs []string
	// Chosen says, of DoMoveLeader, that nobody has named the member.
	Chosen bool
	// Order is, of a replacement whose first half is not done, which comes first, and
	// Because is why.
	Order   Order
	Because string
}

// Writes reports whether the act changes the membership or the leader.
func (a Act) Writes() bool {
	switch a.Do {
	case DoAddLearner, DoAddVoter, DoRemove, DoUpdate, DoPromote, DoMoveLeader:
		return true
	}
	return false
}

// Is reports whether both do the same to the same member.
func (a Act) Is(other Act) bool {
	return a.Do == other.Do && a.Member.ID == other.Member.ID && slices.Equal(a.PeerURLs, other.PeerURLs)
}

// Refused ends the join for a reason; m is whom that is about, zero for nobody.
func Refused(m cluster.Member, err error) Act {
	return Act{Do: DoRefuse, Member: m, Why: err, Text: err.Error()}
}

// WaitFor looks again later; err says what is missing, and is the reason the
// join ends for if it never comes.
func WaitFor(m cluster.Member, err error) Act {
	return Act{Do: DoWait, Member: m, Why: err, Text: err.Error()}
}

// StartIt has the entry's server started.
func StartIt(m cluster.Member, why string) Act { return Act{Do: DoStart, Member: m, Text: why} }

// askedTo is why a member goes that somebody wants gone.
const askedTo = "asked to"

// RemoveIt removes the entry, if the quorum survives that.
func RemoveIt(c Case, m cluster.Member, why string) Act {
	f := cluster.Foresee(c.Snapshot, cluster.ToRemove, m)
	if f.Worst < 0 || f.Refused != "" {
		err := atRisk(c, f)
		if why != askedTo {
			err = fmt.Errorf("%w; it would have to go, for %s", err, why)
		}
		return Refused(m, err)
	}
	return Act{Do: DoRemove, Member: m, Text: why}
}

// A Strategy is what differs between the ways into a cluster; all else is one
// engine. Its methods are pure.
type Strategy interface {
	// Absent decides for an entry that does not exist.
	Absent(Case) Act
	// Found decides for our entry, a learner or one that never ran, that this
	// call has not started yet.
	Found(Case, cluster.Seen) Act
	// Learner decides for our learner once this call has started its server.
	Learner(Case, cluster.Seen) Act
}

// Next is the decision table: what to do next, given what was found. It is
// level-triggered: it knows nothing of what we believe we did, so that a crash at
// any point needs no case of its own.
func Next(c Case, s Strategy) Act {
	if c.Blind != nil {
		return blind(c)
	}
	if act, open := vanished(c); open {
		return act
	}
	ours, found, refused := identify(c)
	switch {
	case errors.Is(refused, reason.ErrAddress):
		return moved(c, refused)
	case refused != nil:
		return Refused(subject(c, ours, refused), refused)
	case c.Snapshot.NoQuorum:
		return withoutQuorum(c, ours, found)
	case !found:
		return absent(c, s)
	case c.Exit != nil && !former(c, ours):
		return ended(c, s, ours)
	case !ours.Started():
		return unstarted(c, s, ours)
	case c.Data.Kind == cluster.DataMember && c.Data.MemberID != ours.ID:
		return notItsData(c, ours)
	case ours.Learner:
		return learner(c, s, ours)
	}
	return voter(c, s, ours)
}

// former reports whether the exit is that of a run before this one, for supervisors tell it for
// some seconds more: our server answers, or has published itself, which one that came too
// early has not.
func former(c Case, ours cluster.Seen) bool {
	return ours.Liveness == cluster.Alive || c.Proof != nil || c.Exit.TooEarly() && ours.Started()
}

// ended decides where the server process is known to have ended. One that panics
// on "tocommit" has lost the log that the others remember.
func ended(c Case, s Strategy, ours cluster.Seen) Act {
	switch {
	case crashes(c, ours) && !c.Replaced:
		return lostDisk(c, s, ours)
	case outdated(c, ours):
		return StartIt(ours.Member, "the member list has changed since it was started")
	case early(c):
		return later(c, ours)
	}
	return Refused(ours.Member, c.Exit)
}

// mostStarts is how often a server is started whose initial cluster was outdated
// before it looked.
const mostStarts = 5

// outdated reports whether the list has changed between a start and the server's own
// look at it: then it exits with "member count is unequal" and has written nothing
// (E§2.4). Once it has published itself, or answers, it has passed that.
func outdated(c Case, ours cluster.Seen) bool {
	return c.Started == ours.ID && !ours.Started() && c.Progress.Phase == cluster.NotStarted &&
		c.Given != "" && c.Given != c.Initial && c.Starts < mostStarts
}

// early reports whether our server was started too early, and may run a second later.
func early(c Case) bool {
	return c.Exit != nil && c.Exit.TooEarly() && c.Started != 0 && c.Starts < MostEarly
}

// MostEarly is how often a server is started that comes too early.
const MostEarly = 2 * mostStarts

// later starts it again, a second after the last time, and from the sixth on after twice as long
// each time: what is told may be of the run before, and this one still boot.
func later(c Case, ours cluster.Seen) Act {
	if c.Progress.Elapsed < time.Second<<max(0, c.Starts-mostStarts) {
		return WaitFor(ours.Member, c.Exit)
	}
	return StartIt(ours.Member, "it was started too early")
}

// blind decides where nobody can be asked. One thing can only help: to start our own
// intact data. After a power cut every host comes up like this, and someone must be
// first; etcd reads no initial cluster then, and a member that was removed meanwhile
// learns that from the others.
func blind(c Case) Act {
	switch {
	case c.Data.Kind == cluster.DataDamaged: // whoever will answer
		return Refused(cluster.Member{}, damaged(c))
	case c.Data.Kind == cluster.DataMember && c.Meant != 0 && c.Data.ClusterID != c.Meant:
		return Refused(cluster.Member{}, reason.Of(reason.ErrForeignData, "it holds member %s of cluster %s, and %s is meant", c.Data.MemberID, c.Data.ClusterID, c.Meant))
	case c.Data.Kind == cluster.DataMember && c.Started != c.Data.MemberID:
		if held, ok := listedElsewhere(c); ok && !c.Policy.UpdateAddress { // the data may be a copy whose original runs
			return WaitFor(held, reason.Advise(fmt.Errorf("%w; %w", c.Blind, reason.Of(reason.ErrAddress, "our data is that of %s", held)),
				"start the others first; or, if this host has moved and nobody runs on its old disk, set Config.UpdateAddress"))
		}
		m := cluster.Member{ID: c.Data.MemberID, Name: c.Name, PeerURLs: c.PeerURLs}
		return StartIt(m, "its data is intact, and nobody answers")
	case early(c):
		return WaitFor(cluster.Member{}, c.Blind)
	case failed(c):
		return Refused(cluster.Member{}, c.Exit)
	case c.Exit != nil: // its member was removed, by all signs
		return WaitFor(cluster.Member{}, reason.Advise(fmt.Errorf("%w; our own server was started with its data, and has ended: %w", c.Blind, c.Exit), c.Exit.Advice()))
	case c.Started != 0:
		return WaitFor(cluster.Member{}, alone(c))
	}
	return WaitFor(cluster.Member{}, c.Blind)
}

// failed reports whether our server has ended for something that no quorum heals. One whose
// member was removed ends by itself: that it was is for the leader to say, once there is one.
func failed(c Case) bool {
	return c.Exit != nil && c.Exit.Code != 0 && !c.Exit.Removed() && !early(c)
}

// restarts reports whether our own intact data is to be started: it is of the entry,
// and nobody answers for that.
func restarts(c Case, ours cluster.Seen) bool {
	return c.Data.Kind == cluster.DataMember && c.Data.MemberID == ours.ID &&
		ours.Liveness != cluster.Alive && c.Started != ours.ID
}

// withoutQuorum permits two things, both starts that can only help: our own intact
// data, and our own entry that never ran. That
// heals the cluster if it was waiting for exactly this voter, as a joiner of the
// old way leaves it that died between add and start in a one-member cluster. Any
// Member may start at any time, so it can do no harm; every other act needs facts
// that nobody has without a quorum.
func withoutQuorum(c Case, ours cluster.Seen, found bool) Act {
	none := noQuorum(c, fmt.Sprintf("%d of %d voters answer and know no leader", len(c.Snapshot.LiveVoters()), len(c.Snapshot.Voters())))
	other, taken := c.Snapshot.ByName(c.Name)
	switch {
	case found && restarts(c, ours):
		return StartIt(ours.Member, "its data is intact, and the cluster has no quorum without it")
	case found && early(c) && !ours.Started() && !ours.Learner: // a quorum may need it
		return later(c, ours)
	case failed(c):
		return Refused(ours.Member, c.Exit)
	case !found || ours.Started() || c.Started == ours.ID || c.Data.Kind == cluster.DataMember && c.Data.MemberID != ours.ID:
		return WaitFor(ours.Member, none)
	case taken: // by another, for ours has none
		return WaitFor(ours.Member, reason.Of(reason.ErrNameTaken, "%s", other.Member))
	}
	return StartIt(ours.Member, "it never ran, and the cluster has no quorum without it")
}

// unstarted decides for our entry while it has never published itself.
func unstarted(c Case, s Strategy, ours cluster.Seen) Act {
	if act, taken := nameTaken(c, ours.ID); taken {
		return act
	}
	switch {
	case c.Data.Kind == cluster.DataMember && c.Data.MemberID != ours.ID:
		return archive(c, ours.Member, reason.Of(reason.ErrRemoved, "it holds member %s, the entry is %s", c.Data.MemberID, ours.ID))
	case c.Started != ours.ID && !ours.Learner && holds(c, ours.ID):
		return StartIt(ours.Member, "its data shows that it has run")
	case c.Started != ours.ID:
		return s.Found(c, ours)
	case outdated(c, ours):
		return StartIt(ours.Member, "the member list has changed since it was started")
	case ours.Learner:
		return s.Learner(c, ours)
	}
	return silent(c, ours)
}

// learner decides for our learner that has run before.
func learner(c Case, s Strategy, ours cluster.Seen) Act {
	switch {
	case c.Data.Kind == cluster.DataEmpty && c.Started != ours.ID:
		// A member whose log is gone must never start under its old ID: it
		// panics "tocommit is out of range" for ever (P-E13, etcd #21178).
		return lostDisk(c, s, ours)
	case c.Started != ours.ID:
		return s.Found(c, ours)
	}
	return s.Learner(c, ours)
}

func lostDisk(c Case, s Strategy, ours cluster.Seen) Act {
	sign := "its data directory is empty"
	if crashes(c, ours) {
		sign = "its server panics without the log that the others remember"
	}
	lost := reason.Of(reason.ErrDataLost, "%s has run before, and %s", ours.Member, sign)
	switch next, hopeless := prospect(c, s); {
	case !c.Policy.Rejoin:
		return Refused(ours.Member, lost)
	case hopeless:
		return next
	case !ours.Learner && ours.Liveness == cluster.Alive:
		return Refused(ours.Member, reason.Advise(reason.Of(reason.ErrVoter, "%s answers: the data directory looked at is not its own", ours.Member),
			"check what Config.DataDir looks at, and whether the peer URL is another host's"))
	}
	return mayRemove(c, ours, lost)
}

// notItsData decides where our data directory holds a removed member, and not
// the one that has run under our URLs. To start it would start the wrong one.
func notItsData(c Case, ours cluster.Seen) Act {
	other := reason.Of(reason.ErrRemoved, "it holds member %s, the entry is %s", c.Data.MemberID, ours.Member)
	if ours.Liveness == cluster.Alive && c.Absent[c.Data.MemberID].Proven() {
		return Refused(ours.Member, reason.Of(other, "which answers: the data directory looked at is not its own"))
	}
	return archive(c, ours.Member, other)
}

// silent waits for a server of ours that does not answer, or names who answers at its
// URLs in its place.
func silent(c Case, ours cluster.Seen) Act {
	if c.Stranger != nil {
		return Closed(ours.Member, c.Stranger)
	}
	return WaitFor(ours.Member, &cluster.StallError{Progress: c.Progress})
}

// voter decides for our entry that votes.
func voter(c Case, s Strategy, ours cluster.Seen) Act {
	switch {
	case c.Data.Kind == cluster.DataEmpty && c.Started != ours.ID:
		return lostDisk(c, s, ours)
	case c.Voteless > 0:
		return voteless(c, ours)
	case c.Policy.ReturnAt == Promoted && c.Started == ours.ID:
		return Act{Do: DoDone, Member: ours.Member}
	case ours.Liveness == cluster.Alive && ours.Status.Learner && ours.Status.Behind(c.Snapshot.Index): // so for the first milliseconds of each vote
		return WaitFor(ours.Member, reason.Within(reason.ErrNotLive, fmt.Errorf("%s has not applied its promotion yet: it has applied %d of %d", ours.Member, ours.Status.Applied, c.Snapshot.Index)))
	case ours.Liveness == cluster.Alive && ours.Status.Learner:
		// It has applied all that there is: MemberUpdate took its flag (etcd #21694).
		return WaitFor(ours.Member, reason.Of(reason.ErrRoleDisagrees, "%s calls itself a learner", ours.Member))
	case ours.Liveness == cluster.Alive && c.Served:
		return Act{Do: DoDone, Member: ours.Member}
	case errors.Is(c.Unserved, reason.ErrNotListed), errors.Is(c.Unserved, reason.ErrDiverged):
		return WaitFor(ours.Member, c.Unserved)
	case ours.Way == cluster.PeerPort:
		return WaitFor(ours.Member, reason.Within(reason.ErrNotLive, fmt.Errorf("%s answers on its peer port, and not at its client URLs yet", ours.Member)))
	case ours.Liveness == cluster.Alive && !c.Snapshot.InContact(ours):
		return WaitFor(ours.Member, reason.Advise(reason.Within(reason.ErrNotLive, fmt.Errorf("%s answers, and is in no contact with the leader", ours.Member)),
			"look at the network between its peer port and the others', both ways"))
	case ours.Liveness == cluster.Alive:
		return WaitFor(ours.Member, reason.Within(reason.ErrNotLive, fmt.Errorf("%s answers, but no linearizable list through it yet", ours.Member)))
	case c.Started != ours.ID:
		return StartIt(ours.Member, "it votes, and does not answer")
	}
	return silent(c, ours)
}
