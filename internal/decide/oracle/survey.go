package oracle

import (
	"maps"
	"slices"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// Survey is what is asked beyond a look while our member has not run: things that
// forbid a join, and that nobody would want to learn after a write.
type Survey struct {
	Diverged    error         // the voters' own lists differ; nil: they agree
	For         time.Duration // for how long they have differed
	Downgrading bool
	Shut        error // no peer port that was asked takes our TLS; nil: one does, or nobody can tell
}

// settleLists is for how long the voters' lists may differ before that is no delay any
// more: a voter applies what is committed within some milliseconds.
const settleLists = 3 * time.Second

// Diverged compares the voters' own lists. On 3.5.1 to 3.5.19 promotions were not saved,
// and a cluster that ran them may show one member in two roles (etcd #19557); with
// different --max-learners the lists differ for good.
func Diverged(lists map[cluster.ID]cluster.List) error {
	var first cluster.ID
	for _, id := range slices.Sorted(maps.Keys(lists)) {
		if first == 0 {
			first = id
		}
		if want, got := lists[first].String(), lists[id].String(); got != want {
			return reason.Of(reason.ErrDiverged, "voter %s has %s, voter %s has %s", first, want, id, got)
		}
	}
	return nil
}
