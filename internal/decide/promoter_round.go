package decide

import (
	"maps"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// PromoterRound is [Tending] for a caller that has read the cluster before. The member list is
// requested from the voters in Known, because the client's endpoints may all have been replaced.
//
// It is passed as a Strategy because package learner reaches an operation only through member.RunPromoteStep. Another
// argument or function would change the exported API.
type PromoterRound struct {
	Tending
	Known    cluster.Snapshot
	Reported Reported
	Learners RealLearners
}

// Seed returns Known as the value of Looker.Last before the first read. It clears At, because a time
// there would mean that this operation has read the cluster itself.
func (r PromoterRound) Seed() cluster.Snapshot {
	r.Known.At = time.Time{}
	return r.Known
}

// Reported holds the time of each recent event of a Promoter, by a key that identifies repetitions.
type Reported map[string]time.Time

// Repeats reports whether the key was recorded in the last five minutes, and otherwise records it.
func (r Reported) Repeats(key string, now time.Time) bool {
	maps.DeleteFunc(r, func(_ string, at time.Time) bool { return now.Sub(at) >= 5*time.Minute })
	_, recent := r[key]
	if !recent {
		r[key] = now
	}
	return recent
}
