package decide

import (
	"slices"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// Do is the kind of an action.
type Do string

// The actions. Package member documents them.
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

// Act is the next action of an operation.
type Act struct {
	Do     Do
	Member cluster.Member // the member that is changed, awaited or the cause of a refusal; zero for an add
	Why    error          // the reason for a refusal or a wait
	Text   string         // explanation for a person
	Rules  []string       // the rules that led to the action, outermost first

	Absent   cluster.ID     // DoProve: the member that must be proven absent
	Suspect  cluster.ID     // DoWait: the member to monitor for signs of life; 0 if none
	After    time.Duration  // DoWait: the shortest useful pause before the next Step
	PeerURLs []string       // DoUpdate: temporary URLs; nil for the URLs of this host
	Chosen   bool           // DoMoveLeader: the library chose the new leader
	Retires  cluster.Member // DoMoveLeader: the leader that is removed next; zero if there is none

	Order   Order  // the order of a replacement; empty once the old member is removed
	Because string // the reason for Order
}

// Adds reports whether the action adds a member.
func (a Act) Adds() bool { return a.Do == DoAddLearner || a.Do == DoAddVoter }

// Writes reports whether the action changes the membership or the leader.
func (a Act) Writes() bool {
	return a.Adds() || a.Do == DoRemove || a.Do == DoUpdate || a.Do == DoPromote || a.Do == DoMoveLeader
}

// Removal returns the member that the action removes, or whose leadership it transfers for that; zero if there is none.
func (a Act) Removal() cluster.Member {
	if a.Do == DoRemove {
		return a.Member
	}
	return a.Retires
}

// Is reports whether both actions do the same to the same member.
func (a Act) Is(other Act) bool {
	return a.Do == other.Do && a.Member.ID == other.Member.ID && slices.Equal(a.PeerURLs, other.PeerURLs)
}

// rule records that the rule with this name led to act. Names are unique.
func rule(name string, act Act) Act {
	act.Rules = append([]string{name}, act.Rules...)
	return act
}

// noMember is the value of Act.Member for an action that concerns no listed member.
var noMember cluster.Member

// refuse ends the operation with err.
func refuse(m cluster.Member, err error) Act {
	return Act{Do: DoRefuse, Member: m, Why: err, Text: err.Error()}
}

// WaitFor returns the action to wait and read the cluster again. If the wait times out,
// the operation ends with err.
func WaitFor(m cluster.Member, err error) Act {
	return Act{Do: DoWait, Member: m, Why: err, Text: err.Error()}
}

// monitor returns a wait during which the member with the ID suspect is monitored for signs of life.
func monitor(suspect cluster.ID, m cluster.Member, err error) Act {
	act := WaitFor(m, err)
	act.Suspect = suspect
	return act
}

func start(m cluster.Member, why string) Act  { return Act{Do: DoStart, Member: m, Text: why} }
func remove(m cluster.Member, why string) Act { return Act{Do: DoRemove, Member: m, Text: why} }
func done(m cluster.Member) Act               { return Act{Do: DoDone, Member: m} }

// Task is what the caller wants done to a member.
type Task int

// The tasks. Abort has none of its own, because it is the undo of a join.
const (
	ToJoin Task = iota // also a promotion or a replacement
	ToRemove
	ToLeave // ToRemove for a member that runs on this host, according to the caller
	ToMoveLeader
)

// Joins reports whether the operation works towards starting or promoting a member.
func (c Case) Joins() bool { return c.Task == ToJoin && !c.InUndo() }

// Next decides the next action of any operation. m is the argument of a Step; otherwise zero.
func Next(c Case, m Memory, now time.Time) Act {
	var act Act
	switch {
	case c.InUndo():
		act = Undoing(c)
	case c.Task == ToMoveLeader:
		act = MovingLeader(c)
	case c.Task != ToJoin:
		act = Removing(c)
	case c.Restarts:
		act = Restarting(c)
	case c.Old != 0:
		act = Replacing(c)
	default:
		act = Joining(c)
	}
	return CheckArguments(c, Delayed(m, act, now))
}
