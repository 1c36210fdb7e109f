package decide

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/peerurl"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// Memory is the state that one Step passes to the next. It is plain data that can move
// between processes and hosts. The comment of member.Memory describes a Step without it.
//
// What an act or an end hangs on is an age, as of the moment At by the wall clock of
// whoever wrote it. A Step adds the time that has passed, but never less than nothing
// nor more than a tenth of what that wait may take: a clock that jumps, or an operator
// that was away, makes nothing old. A Step that has nothing to say returns the Memory
// that it got, so that a wait changes the object ten times, however often it is looked
// at. What is a plain moment only puts something off.
type Memory struct {
	// Cluster is what all of this is about: another one's answers end the Step, and each
	// after it until this is forgotten.
	Cluster cluster.ID `json:"cluster,omitempty"`
	// PeerURLs are whose join this is about: another joiner begins anew.
	PeerURLs []string  `json:"peerURLs,omitempty"`
	At       time.Time `json:"at,omitzero"` // when this was written
	Wait     Wait      `json:"wait,omitzero"`
	// Pause holds an act back that has just been asked for.
	Pause Pause `json:"pause,omitzero"`

	Ours     cluster.ID    `json:"ours,omitempty"`     // our entry, as last seen
	Started  cluster.ID    `json:"started,omitempty"`  // the entry Start was called for, until its server has served
	Given    string        `json:"given,omitempty"`    // the initial cluster that start got
	Starts   int           `json:"starts,omitempty"`   // how often it was called
	Replaced bool          `json:"replaced,omitempty"` // an entry of ours was removed because its log was lost
	Server   Server        `json:"server,omitzero"`    // how far that one's server has come
	Voted    cluster.ID    `json:"voted,omitempty"`    // the entry this joiner gave a vote
	Voteless time.Duration `json:"voteless,omitempty"` // for how long its own raft has called our voter a learner

	Removing  cluster.ID             `json:"removing,omitempty"`  // whom this joiner removes
	RemovedAt time.Time              `json:"removedAt,omitzero"`  // when it last did
	Answered  bool                   `json:"answered,omitempty"`  // a server said that this is done
	Aborting  cluster.ID             `json:"aborting,omitempty"`  // the same, of an AbortStep
	Absent    map[cluster.ID]Absence `json:"absent,omitempty"`    // whose absence was shown, at least once
	SlotLimit int                    `json:"slotLimit,omitempty"` // learners there were at etcd's last "too many"
	SlotAt    time.Time              `json:"slotAt,omitzero"`     // when that was

	// Seen is for how long each learner, and each member that never ran, has been seen.
	Seen map[cluster.ID]time.Duration `json:"seen,omitempty"`
	// Silences are what is held against members that somebody would have removed.
	Silences map[cluster.ID]cluster.Silence `json:"silences,omitempty"`
}

// Wait is what is waited for.
type Wait struct {
	Kind  string        `json:"kind,omitempty"`  // tells one wait from another
	Age   time.Duration `json:"age,omitempty"`   // for how long
	Limit time.Duration `json:"limit,omitempty"` // that it may take
	Idle  time.Duration `json:"idle,omitempty"`  // for how long nothing was done and nothing moved, whatever was waited for
	Most  time.Duration `json:"most,omitempty"`  // that any of that could take
	Why   *reason.Told  `json:"why,omitempty"`
}

// Pause is how long the last act is not asked for again.
type Pause struct {
	Do       Do            `json:"do,omitempty"`
	Member   cluster.ID    `json:"member,omitempty"`
	From     time.Time     `json:"from,omitzero"`
	For      time.Duration `json:"for,omitempty"`
	Tries    int           `json:"tries,omitempty"`    // how often it was asked for
	Answered bool          `json:"answered,omitempty"` // with success
}

// Server is how far a server that was started has come.
type Server struct {
	StartedAt time.Time     `json:"startedAt,omitzero"`
	Still     time.Duration `json:"still,omitempty"` // for how long nothing has moved
	Phase     cluster.Phase `json:"phase,omitempty"` // the furthest
	Index     uint64        `json:"index,omitempty"`
	DBSize    int64         `json:"dbSize,omitempty"`
	Received  uint64        `json:"received,omitempty"`
	Leader    uint64        `json:"leader,omitempty"` // the leader's index
	Quiet     time.Time     `json:"quiet,omitzero"`   // since when that has not moved
	Nudges    int           `json:"nudges,omitempty"`
	Transfer  Transfer      `json:"transfer,omitzero"`
	Lag       LagSample     `json:"lag,omitzero"`
}

// Transfer is the state of the snapshot transfers to a server.
type Transfer struct {
	Bytes    int64     `json:"bytes,omitempty"`  // of the current snapshot
	MovedAt  time.Time `json:"movedAt,omitzero"` // when it last advanced; zero after a failure
	Failed   uint64    `json:"failed,omitempty"`
	Restarts int       `json:"restarts,omitempty"`
	Process  int64     `json:"process,omitempty"` // start of the server's process, in Unix seconds
}

// LagSample is a server's distance from the leader at one time.
type LagSample struct {
	At      time.Time `json:"at,omitzero"`
	Entries uint64    `json:"entries,omitempty"`
	Growth  uint64    `json:"growth,omitempty"` // entries per minute since the previous sample
}

// Of is m if it is of the joiner with these peer URLs, else nothing: what it tells of is
// another's, whose entry would be ended or undone for ours.
func (m Memory) Of(urls []string) Memory {
	if len(m.PeerURLs) > 0 && !peerurl.SameSet(m.PeerURLs, urls) {
		return Memory{}
	}
	return m
}

// fraction is the part of a wait that a Step counts at most, and that is worth writing.
const fraction = 10

// listened is the most that a Step adds to a silence.
const listened = cluster.DeadAfter / fraction

// Grown is an age in m as of now, of a wait that may take so long.
func (m Memory) Grown(age, limit time.Duration, now time.Time) time.Duration {
	if m.At.IsZero() || age >= limit {
		return age
	}
	return min(age+m.passed(now, limit/fraction), limit)
}

// passed is the time since m was written, as far as it is believed.
func (m Memory) passed(now time.Time, most time.Duration) time.Duration {
	return min(max(now.Sub(m.At), 0), most)
}

// VotelessSince is since when our voter's own raft has called it a learner; zero: it has not.
func (m Memory) VotelessSince(now time.Time) time.Time {
	if m.Voteless == 0 {
		return time.Time{}
	}
	return now.Add(-m.Grown(m.Voteless, applyTime, now))
}

// Since is since when each member has been seen, as of now.
func (m Memory) Since(evict time.Duration, now time.Time) map[cluster.ID]time.Time {
	since := map[cluster.ID]time.Time{}
	for id, age := range m.Seen {
		since[id] = now.Add(-m.Grown(age, evict, now))
	}
	return since
}

// Held are the silences as of now. One is unbroken only if the next look follows soon.
func (m Memory) Held(now time.Time) map[cluster.ID]cluster.Silence {
	if m.Silences == nil {
		return nil
	}
	held := map[cluster.ID]cluster.Silence{}
	for id, s := range m.Silences {
		held[id] = s.Kept(m.At, now, listened)
	}
	return held
}

// Apart is how far apart the Steps come, where that is too far for the proof that
// a member is dead; else 0.
func (m Memory) Apart(now time.Time) time.Duration {
	if apart := now.Sub(m.At); len(m.Silences) > 0 && apart > cluster.LongestGap {
		return apart
	}
	return 0
}

// Holds is how much longer an act is put off, 0: not at all. A pause that would begin
// only later was written by a clock that went ahead: it is over.
func (m Memory) Holds(act Act, now time.Time) time.Duration {
	p := m.Pause
	if p.Do == "" || p.Do != act.Do || p.Member != act.Member.ID || now.Before(p.From) {
		return 0
	}
	return max(p.For-now.Sub(p.From), 0)
}

// Keep is what is to be kept of m, which a Step knows now, and old, which it was given:
// old as it is, unless something has happened since or a tenth of a wait is over.
func (m Memory) Keep(old Memory, stall, evict time.Duration) Memory {
	passed := m.At.Sub(old.At)
	switch {
	case old.At.IsZero(), passed < 0, !reflect.DeepEqual(m.facts(), old.facts()):
	case filled(m.Wait.Age, old.Wait.Age, old.Wait.Limit), filled(m.Server.Still, old.Server.Still, stall), m.Voteless != old.Voteless:
	case passed >= stall/fraction && m.Server != old.Server, m.aged(old, evict), m.listened(old, passed):
	default:
		return old
	}
	return m
}

// facts is m without what changes by itself.
func (m Memory) facts() Memory {
	m.At, m.Wait.Age, m.Wait.Idle, m.Wait.Why, m.Voteless = time.Time{}, 0, 0, nil, 0
	m.Server = Server{StartedAt: m.Server.StartedAt, Phase: m.Server.Phase, Nudges: m.Server.Nudges, Transfer: Transfer{Restarts: m.Server.Transfer.Restarts}}
	m.Seen, m.Silences = nil, nil
	return m
}

// filled reports whether an age has changed by a tenth of what it may be.
func filled(now, before, limit time.Duration) bool {
	return now != before && (now-before).Abs() >= limit/fraction
}

func (m Memory) aged(old Memory, evict time.Duration) bool {
	for id, age := range m.Seen {
		if before, known := old.Seen[id]; !known || filled(age, before, evict) {
			return true
		}
	}
	return false
}

// listened reports whether the silences are to be written. The gap between two looks
// that are kept must stay below what an unbroken silence may have, at any pace of the
// looks between.
func (m Memory) listened(old Memory, passed time.Duration) bool {
	if !slices.Equal(slices.Sorted(maps.Keys(m.Silences)), slices.Sorted(maps.Keys(old.Silences))) {
		return true
	}
	for id, s := range m.Silences {
		due := cluster.DeadAfter
		if !s.Since.IsZero() {
			due = cluster.LongestGap / 2
		}
		if before := old.Silences[id]; s.Since.IsZero() != before.Since.IsZero() || s != before && passed >= due {
			return true
		}
	}
	return false
}

// NotAfter is a moment that was written down, by a clock that may have gone ahead.
func NotAfter(t, now time.Time) time.Time {
	if t.After(now) {
		return now
	}
	return t
}

// Delayed replaces an action by a wait if an earlier Step has just attempted it.
func Delayed(m Memory, act Act, now time.Time) Act {
	if rest := m.Holds(act, now); rest > 0 {
		wait := WaitFor(act.Member, cmp.Or(m.Wait.Why.Err(), reason.Of(reason.ErrNotShown, "%s", act.Do)))
		wait.After = rest
		// A controller may step at any rate, but requests need pauses.
		return rule("an earlier Step has just sent the request", wait)
	}
	return act
}

// Memory returns the part of the journal that the next Step needs.
func (j Journal) Memory(now time.Time) Memory {
	entry := j.Entry
	m := Memory{
		At: now.UTC().Round(0), Ours: entry.ID, Replaced: j.Rejoined, Aborting: j.Cleanup.Removed,
		Started: j.Started(), Given: entry.Server.InitialCluster, Starts: entry.Server.Starts,
		Removing: j.Remove.ID, RemovedAt: j.Remove.At.UTC().Round(0), Answered: j.Remove.Outcome == Accepted,
		SlotLimit: j.Slot.Learners, SlotAt: j.Slot.At.UTC().Round(0),
	}
	if entry.Promotion.Succeeded() {
		m.Voted = entry.ID
	}
	if !entry.MismatchSince.IsZero() {
		m.Voteless = now.Sub(entry.MismatchSince)
	}
	for id, absence := range j.Absent {
		if m.Absent == nil {
			m.Absent = map[cluster.ID]Absence{}
		}
		m.Absent[id] = absence.Plain()
	}
	return m
}

// Restore is the inverse of Memory. An entry that the caller named by ID is kept.
func (j *Journal) Restore(m Memory, now time.Time) {
	if j.Entry.Source != FromCaller {
		j.Entry = Entry{ID: cmp.Or(m.Started, m.Ours), Server: Launch{InitialCluster: m.Given, Starts: m.Starts}}
		if j.Rejoined = m.Replaced; m.Started != 0 {
			j.Entry.Server.State = Launched
		}
	} else if _, seen := m.Seen[j.Entry.ID]; seen {
		j.Entry.Source = FromList
	}
	j.Entry.MismatchSince = m.VotelessSince(now)
	if m.Voted != 0 && m.Voted == j.Entry.ID {
		j.Entry.Promotion = PromotedEarlier
	}
	j.Remove = RemoveRequest{ID: m.Removing, At: NotAfter(m.RemovedAt, now), Outcome: Pending}
	if m.Answered {
		j.Remove.Outcome = Accepted
	}
	j.Slot = SlotLimit{Learners: m.SlotLimit, At: NotAfter(m.SlotAt, now)}
	if m.Pause.Do == DoAddLearner && m.SlotLimit > 0 { // this Step must act on the refusal, however late it comes
		j.Slot.At = now
	}
	for id, absence := range m.Absent {
		j.Absent[id] = absence.Kept(now)
	}
}
