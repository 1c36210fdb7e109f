package watch

import (
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
)

const (
	lagWindow  = 10 * time.Second // the shortest period over which a growth of the lag is measured
	newBacklog = 5000             // entries that a server which had caught up must lack to catch up again
)

// observeLag reports whether the server has come closer to the leader, and sets p.LagGrowth. While
// clients write, even a server that can never serve applies entries. They count as progress only if
// they reduce the lag below its lowest value.
//
// After a burst of writes, the server may need long to reach that value again, so the lag after the
// burst replaces it.
func (t *Tracker) observeLag(now time.Time, p *cluster.Progress) (closer bool) {
	if p.Index == 0 || p.LeaderIndex == 0 || p.Receiving {
		return false
	}
	lag, applied := p.Lag(), p.Index-min(p.Index, t.index)
	switch lowest, age := t.lag.Entries, now.Sub(t.lag.At); {
	case t.lag.At.IsZero(), lag < lowest:
		t.lag, closer = decide.LagSample{At: now, Entries: lag}, applied > 0
	case lag <= lowest+applied: // the two indexes are read at different times, up to one observation apart
		if age >= lagWindow && applied > 0 {
			t.lag.Growth = 0
		}
	case age >= lagWindow && applied > 0:
		if t.lag.Growth = uint64(float64(lag-lowest) / age.Minutes()); lag > lowest+applied+t.burst() {
			t.lag.At, t.lag.Entries = now, lag
		}
	}
	if p.Phase == cluster.CatchingUp {
		p.LagGrowth = float64(t.lag.Growth) / time.Minute.Seconds()
	}
	return closer
}

// burst returns by how many entries the lag must grow to replace its lowest value. If every growth
// did that, a lag that only varies would count as progress forever.
func (t *Tracker) burst() uint64 {
	switch {
	case t.lag.Entries == 0:
		return newBacklog
	case t.lag.At.After(t.moved): // the value was replaced since the last progress, so the burst continues
		return 0
	}
	return t.lag.Entries / 8
}

// storesBacklog reports whether the database of a server that is behind grows while its index stands
// still, as in a long transaction. With the index, the database grows at every client write.
func (t *Tracker) storesBacklog(p cluster.Progress) bool {
	return p.DBSize > t.size && p.Index <= t.index && (p.Index == 0 || p.Lag() > 0)
}
