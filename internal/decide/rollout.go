package decide

import (
	"cmp"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// A Rollout records the restarts of the other voters while a restart waits for its turn. Its zero value is ready for use.
type Rollout struct{ voters map[cluster.ID]voterRestart }

// voterRestart is the evidence for the restart of one voter.
type voterRestart struct {
	firstStart time.Time // the first known start of its process; zero if its metrics have been unreadable
	wasDown    bool      // it has neither served nor responded on its client port in some read
	counted    bool
}

// Record reports whether another voter has completed its restart since the previous call. It needs c.ProcessStarts.
//
// A restart is complete when the voter serves again, so a failed one does not count. Each voter counts once, because
// a crash loop would otherwise extend the wait without end.
func (r *Rollout) Record(c Case) (advanced bool) {
	if r.voters == nil {
		r.voters = map[cluster.ID]voterRestart{}
	}
	own, _ := c.Own()
	for _, v := range otherVoters(c.Snapshot, own.Member) {
		known, start, serves := r.voters[v.ID], c.ProcessStarts[v.ID], servesClients(c, v)
		known.firstStart = cmp.Or(known.firstStart, start)
		responds := v.Liveness == cluster.Alive && v.Way == cluster.ClientPort // during an election, it follows no leader
		known.wasDown = known.wasDown || !serves && !responds

		// A fast restart falls between two reads, and shows only in the start time, which can vary by a second.
		// An embedded server can restart within its process, so its absence counts too.
		newProcess := start.Sub(known.firstStart) > 2*time.Second
		if serves && !known.counted && (newProcess || known.wasDown) {
			known.counted, advanced = true, true
		}
		r.voters[v.ID] = known
	}
	return advanced
}
