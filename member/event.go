package member

import (
	"context"
	"encoding/json"
	"log/slog"
	"strings"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// Kind is the type of an [Event]. docs/events.md describes each.
type Kind string

const (
	Found      Kind = "found"         // the cluster was read; Member is the joining member, if it is listed
	Waiting    Kind = "waiting"       // nothing can be done now; Text says why
	Ordering   Kind = "order"         // Text says whether a replacement adds or removes first, and why
	Adding     Kind = "adding"        // an add is sent
	Added      Kind = "added"         // the member list shows the new member
	Removing   Kind = "removing"      // a remove is sent
	Removed    Kind = "removed"       // the member is no longer in the list
	Updating   Kind = "updating"      // a change of peer URLs is sent
	Moving     Kind = "moving leader" // leadership is moved away from a member to be removed
	Disarming  Kind = "disarming"     // the NOSPACE alarm of a removed member is being disarmed
	Stopped    Kind = "stopped"       // the Stop hook returned
	Archived   Kind = "archived"      // the data directory was archived
	Starting   Kind = "starting"      // the Start hook is called
	Started    Kind = "started"       // the Start hook returned
	Progressed Kind = "progressed"    // the learner is catching up; see Progress
	Promoting  Kind = "promoting"     // the learner is about to be checked and promoted
	GotVote    Kind = "promoted"      // the member list shows the member as a voter
	Served     Kind = "serving"       // the new voter serves clients
	Ready      Kind = "caught up"     // the learner has all the data, and stays a learner
	Slotted    Kind = "slot taken"    // another learner holds the learner slot; Text names it
	NoMargin   Kind = "no margin"     // the quorum is lost if one more voter fails
	OneWay     Kind = "one way"       // the leader cannot dial the member; Text names its URLs
	Nudged     Kind = "nudged"        // an empty log entry was committed, so that the new server begins to serve
	Warned     Kind = "warning"       // Text is a warning; the operation continues
	Undone     Kind = "undone"        // what this call did was undone
	Kept       Kind = "kept"          // the join failed, and its member is kept; Text says why
	UndoFailed Kind = "undo failed"   // Text says what is left
	Proving    Kind = "proving"       // an empty log entry is committed to confirm that a member is absent
	Undecided  Kind = "undecided"     // an add without a response may still take effect
	Succeeded  Kind = "succeeded"     // the last event of a successful Add, Abort, Remove, Leave or MoveLeader
	Failed     Kind = "failed"        // the operation failed; Text is the error
)

// Event reports one thing that happened in an operation. It contains no secrets and can be
// encoded as JSON.
type Event struct {
	At       time.Time         `json:"at"`                 // when it happened
	Kind     Kind              `json:"kind"`               // what happened
	Verb     Verb              `json:"verb"`               // the operation
	Step     Step              `json:"step"`               // the furthest stage reached
	PeerURL  string            `json:"peerURL"`            // the operation's peer URLs, comma-separated
	Name     string            `json:"name"`               // the joiner's name
	Member   *cluster.Member   `json:"member,omitempty"`   // the affected member; nil if there is none
	Progress *cluster.Progress `json:"progress,omitempty"` // the learner's progress; nil for most kinds
	Voters   int               `json:"voters,omitempty"`   // the number of voters at the last read
	Margin   int               `json:"margin"`             // how many more voters may fail
	Text     string            `json:"text,omitempty"`     // details for people
	// Err is the reason for a wait, or the final error. Inspect it with errors.Is or [ReasonOf]. In
	// JSON it has a reason word, a text and a hint.
	Err error `json:"-"`
}

// MarshalJSON encodes the event including Err.
func (e Event) MarshalJSON() ([]byte, error) {
	type plain Event
	return json.Marshal(struct {
		plain
		Err *reason.Encoded `json:"error,omitempty"`
	}{plain(e), reason.Encode(e.Err)})
}

// UnmarshalJSON decodes the output of MarshalJSON. errors.Is still finds the reason in Err.
func (e *Event) UnmarshalJSON(raw []byte) error {
	type plain Event
	var decoded struct {
		*plain
		Err *reason.Encoded `json:"error"`
	}
	decoded.plain = (*plain)(e)
	err := json.Unmarshal(raw, &decoded)
	e.Err = decoded.Err.Err()
	return err
}

// log writes the record of an event. Warnings of etcd's known bugs are logged at DEBUG, because they would
// bury the other warnings. One record with their names precedes the next event.
func (r *reporter) log(e Event) {
	if name, isBug := knownBug(e.Text); isBug && e.Kind == Warned {
		r.bugs = append(r.bugs, name)
		r.logAt(slog.LevelDebug, e)
		return
	}
	if len(r.bugs) > 0 {
		summary := Event{Kind: Warned, At: e.At, Voters: e.Voters, Margin: e.Margin}
		summary.Text = "known bugs of these etcd versions (see docs/hazards.md): " + strings.Join(r.bugs, ", ")
		r.bugs = nil
		r.logAt(slog.LevelWarn, summary)
	}
	r.logAt(r.level(e), e)
}

func (r *reporter) level(e Event) slog.Level {
	switch {
	case oneOf(e.Kind, Failed, UndoFailed):
		return slog.LevelError
	case oneOf(e.Kind, Warned, Kept, Undecided, Archived),
		e.Kind == NoMargin && e.Member.ID == 0,                         // the voter is about to be added and may never start
		e.Kind == Removing && r.joining() && e.Member.ID != r.goal.Old: // the caller has not named this member
		return slog.LevelWarn
	case e.Kind == Progressed && e.Progress.Elapsed < time.Second: // it adds nothing to the record of the start
		return slog.LevelDebug
	}
	return slog.LevelInfo
}

func (r *reporter) logAt(level slog.Level, e Event) {
	attrs := []any{"text", e.Text, "verb", string(r.verb), "step", string(r.step), "peerURL", r.peerURL, "name", r.goal.Name}
	id := r.journal.Entry.ID
	if e.Member != nil {
		id = e.Member.ID
		withoutOwnURL := strings.Replace(e.Member.String(), ", "+r.peerURL+")", ")", 1) // the record has that URL already
		attrs = append(attrs, "member", withoutOwnURL)
	}
	if id != 0 {
		attrs = append(attrs, "memberID", id.String())
	}
	if e.Err != nil {
		attrs = append(attrs, "reason", string(ReasonOf(e.Err)))
	}
	if e.Voters > 0 {
		attrs = append(attrs, "voters", e.Voters, "margin", e.Margin)
	}
	if e.Progress != nil && e.Progress.Index != 0 {
		attrs = append(attrs, "lag", e.Progress.Lag())
	}
	attrs = append(attrs, "elapsed", e.At.Sub(r.began).Round(time.Millisecond))
	r.config.Logger.Log(context.Background(), level, "etcdjoin: "+string(e.Kind), attrs...)
}
