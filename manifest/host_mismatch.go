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

// before returns a stop hook that warns of the mismatches and then calls stop.
func (find mismatchFinder) before(stop func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		find.warn(ctx)
		return stop(ctx)
	}
}

// knowsDataDir reports whether the files determine the host's paths of the data.
func (h hostSettings) knowsDataDir() bool {
	return h.spec.DataDir != "" && (h.pod == nil || h.pod.checkDataPaths() == nil)
}

// unknownDataDir is a data directory whose path only the supervisor knows. A guessed path would be
// empty, and a join would report lost data.
type unknownDataDir struct{}

func (unknownDataDir) Inspect(ctx context.Context) (cluster.DataInfo, error) {
	return cluster.DataInfo{Kind: cluster.DataUnknown}, ctx.Err()
}

func (unknownDataDir) Archive(context.Context) error {
	return errors.New("the path of etcd's data is unknown, because only its supervisor can look it up")
}
