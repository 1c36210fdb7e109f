package decide

import (
	"time"

	"github.com/etcdjoin/etcdjoin/version"
)

// Policy is what the caller wants, as plain values.
type Policy struct {
	ServerVersion    version.Version // of the joiner's server; zero: unknown
	OnFailure        OnFailure
	SameName         SameName
	Slot             Slot
	EvictAfter       time.Duration
	AcceptNoMargin   bool
	AcceptHazards    []string
	UpdateAddress    bool
	Rejoin           bool
	OnlyLearner      bool
	ReadWithin       time.Duration
	StallTimeout     time.Duration
	ReturnAt         Moment
	AlsoVoter        bool
	CanStop          bool // there is a hook that stops the server on this host
	ArchiveNewerData bool
}

// OnFailure is a policy for the entry of a join that failed. No policy removes a voter,
// an entry whose vote was asked for and is undecided, or one that somebody else added
// while the call was at it.
type OnFailure string

const (
	UndoUnstarted OnFailure = ""     // remove what this call added and what never published itself; and a learner that keeps all from writing (ErrQuota)
	Keep          OnFailure = "keep" // touch nothing; the next Join goes on from it
	Undo          OnFailure = "undo" // remove our learner, started or not; also one that was there before, once this call had it started
)

// SameName is a policy for another entry that has our name.
type SameName string

const (
	Refuse        SameName = ""                // refuse, naming it
	ReplaceIfDead SameName = "replace-if-dead" // remove it if it is dead and quorum allows
)

// Slot is a policy for a learner slot that another member holds.
type Slot string

const (
	SlotWait     Slot = ""              // wait, and report the holder
	SlotFail     Slot = "fail"          // refuse at once
	EvictStalled Slot = "evict-stalled" // remove a holder that never ran and is older than EvictAfter
	EvictDead    Slot = "evict-dead"    // also remove a holder of that age that has run and is proven dead
)

// Moment is a point of a join that Join can return at.
type Moment string

const (
	Serving  Moment = ""         // the new voter answers clients
	Promoted Moment = "promoted" // the member votes; its client port may be silent still
	// CaughtUp is before the vote: the learner has all the data, as the gate wants to see
	// it, and stays a learner.
	CaughtUp Moment = "caught up"
)
