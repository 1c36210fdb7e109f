package manifest

import (
	"context"
	"errors"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// A mismatch is a reason why etcd may run with other settings than the hooks read or write.
type mismatch struct {
	err error
	// refusesAdd is true if the mismatch is certain, and a join depends on the affected settings.
	refusesAdd bool
}

// A mismatchFinder returns the current mismatches of a host. Nil finds none.
type mismatchFinder func() []mismatch

// check returns the mismatches that refuse the add of m, and warns of the others. An existing member
// is never refused, because the quorum may need it.
func (find mismatchFinder) check(ctx context.Context, m cluster.Member) error {
	if m.ID != 0 || find == nil {
		find.warn(ctx)
		return nil
	}
	var refusals []error
	for _, found := range find() {
		if found.refusesAdd {
			refusals = append(refusals, found.err)
		} else {
			warnf(ctx, "%v", found.err)
		}
	}
	return errors.Join(refusals...)
}

func (find mismatchFinder) warn(ctx context.Context) {
	if find == nil {
		return
	}
	for _, found := range find() {
		warnf(ctx, "%v", found.err)
	}
}
