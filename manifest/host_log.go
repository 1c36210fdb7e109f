package manifest

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/manifest/internal/datadir"
	"github.com/etcdjoin/etcdjoin/manifest/internal/wal"
)

// logCountsFor is how long a complete log is not read again. A Restart checks the host in each pass while it waits
// for its turn, and 1 GiB of small entries takes about 3 s of CPU time; see BenchmarkCheckCompleteOfOneGiB.
const logCountsFor = time.Minute

// checkLogIsComplete finds that the running server of a Restart could not start again after its stop.
// The server of a stopped voter verifies the log itself.
func (h *hostFile) checkLogIsComplete(ctx context.Context, _ hookCall) error {
	if passed := h.logPassed.Load(); passed != nil && time.Since(*passed) < logCountsFor {
		return nil
	}
	err := datadir.Dir(h.data).CheckLog(ctx)
	if errors.Is(err, wal.ErrIncomplete) {
		return reason.Advise(reason.Within(reason.ErrDataDamaged, fmt.Errorf("%w; etcd still runs, but would fail after a stop", err)),
			"keep etcd running, and save its keys now with etcdctl snapshot save; then call Replace with this member's ID and Config.Rejoin, "+
				"or, if it is the only voter, restore that snapshot as docs/procedures/recovery.md describes")
	}
	if err == nil {
		h.logPassed.Store(new(time.Now()))
	}
	return err
}
