package decide

import (
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// Following is [Tending] for a caller that has read the cluster before. The member list is
// requested from the voters in Known, because the client's endpoints may all have been replaced.
type Following struct {
	Tending
	Known cluster.Snapshot
}

// Seed returns Known as the value of Looker.Last before the first read.
func (f Following) Seed() cluster.Snapshot {
	f.Known.At = time.Time{}
	return f.Known
}
