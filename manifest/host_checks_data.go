package manifest

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/manifest/internal/datadir"
	"github.com/etcdjoin/etcdjoin/manifest/internal/finding"
	"github.com/etcdjoin/etcdjoin/manifest/internal/process"
	"github.com/etcdjoin/etcdjoin/manifest/internal/wal"
)

// If the mount of a data disk is late or fails, every supervisor starts etcd on the directory that this mount would hide.
// A sealed etcd exits there unless it finds data. So the hooks archive hidden data if that loses no write.

const keepBothCopies = `stop etcd, keep both copies, and follow "A mount hides other data" in docs/runbook.md`

// checkCovered finds data that a mount hides from a member that responds, and that must stay there.
func (*hostFile) checkCovered(ctx context.Context, c hookCall) error {
	var doubts error
	visible := c.next.dataDir()
	faults := datadir.Dir(visible).VisitCovered(func(covered datadir.Covered) error {
		_, doubt, fault := isObsolete(ctx, covered, visible, c.member)
		doubts = finding.All(doubts, doubt)
		return fault
	})
	return finding.All(doubts, faults)
}

// isObsolete reports whether m needs none of the hidden data. It returns a fault for a copy of m's data that is in use or newer.
func isObsolete(ctx context.Context, c datadir.Covered, visible DataDir, m cluster.Member) (_ bool, doubt, fault error) {
	hidden := DataDir(c.Dir)
	own := holdsMember(ctx, hidden, m.ID)
	inUse := !c.SharesDatabase && locked(hidden.database())
	switch {
	case !holdsDataOf(ctx, visible, m.ID): // the hidden data may be the only copy
		return false, nil, nil
	case own && inUse:
		return false, nil, reason.Advise(fmt.Errorf("%s runs on a copy of its data that the mount at %s hides, so each copy can have writes that the other lacks",
			m, c.Mount), keepBothCopies)
	case own && isNewer(ctx, hidden, visible):
		return false, nil, errNewerCovered(c)
	case !own && (inUse || !neverUsed(ctx, hidden)):
		return false, checkCoveredCluster(ctx, c, visible), nil
	}
	return ctx.Err() == nil, nil, ctx.Err() // an interrupted read has not shown that the hidden copy is older
}

// checkCoveredCluster finds the hidden data of another cluster. The hooks leave it alone, because only this program
// may have that mount. A former member of the same cluster is harmless, because it exits.
func checkCoveredCluster(ctx context.Context, c datadir.Covered, visible DataDir) error {
	hidden, _ := c.Inspect(ctx) // unreadable data has no kind
	own, _ := visible.Inspect(ctx)
	if hidden.Kind == cluster.DataMember && hidden.ClusterID != own.ClusterID {
		return finding.Advise(fmt.Errorf("the mount at %s hides data of cluster %s, on which etcd would start if that mount is late", c.Mount, hidden.ClusterID),
			`move that data away, as in "A mount hides other data" in docs/runbook.md`)
	}
	return nil
}

// checkDiskIsMounted finds that the member runs on data over which the next boot mounts a disk.
func (*hostFile) checkDiskIsMounted(ctx context.Context, c hookCall) error {
	visible, m := c.next.dataDir(), c.member
	point := datadir.Dir(visible).MissingMount()
	if point == "" || !holdsMember(ctx, visible, m.ID) {
		return nil
	}
	return reason.Advise(fmt.Errorf("%s runs without the disk that /etc/fstab mounts at %s, and that disk can have other data", m, point),
		"if that disk is retired, remove it from /etc/fstab; otherwise "+keepBothCopies)
}

// checkStartsOnNewestCopy is checkNoNewerCovered for the data of a start. Kept files can name another directory than the Spec.
func (h *hostFile) checkStartsOnNewestCopy(ctx context.Context, c hookCall) error {
	dir := h.data
	if keepsFiles := c.files == nil; keepsFiles && c.next.knowsDataDir() {
		dir = c.next.dataDir()
	}
	return checkNoNewerCovered(ctx, dir, c.member.ID)
}

// checkNoNewerCovered returns an error if a mount hides a newer copy of the visible data of the member id.
// That refuses even a voter that the quorum needs: only without a quorum can its start discard the newer writes.
func checkNoNewerCovered(ctx context.Context, visible DataDir, id cluster.ID) error {
	return datadir.Dir(visible).VisitCovered(func(c datadir.Covered) error {
		if hidden := DataDir(c.Dir); holdsMember(ctx, hidden, id) && !c.SharesDatabase && isNewer(ctx, hidden, visible) {
			return errNewerCovered(c)
		}
		return nil
	})
}

func errNewerCovered(c datadir.Covered) error {
	return reason.Advise(fmt.Errorf("the mount at %s hides a newer copy of this member's data, so the member can lose writes on that disk", c.Mount),
		keepBothCopies)
}

// isNewer reports whether a has applied more entries than b. It is false if either is unreadable. It reads b last,
// because a server may be running on b.
func isNewer(ctx context.Context, a, b DataDir) bool {
	indexA, errA := a.AppliedIndex(ctx)
	indexB, errB := b.AppliedIndex(ctx)
	return errA == nil && errB == nil && indexA > indexB
}

// checkDataIsNotUnmounted finds that the files belong to a member whose data is missing while a disk of /etc/fstab
// is unmounted there. The new member would replace a voter that may be intact.
func (h *hostFile) checkDataIsNotUnmounted(ctx context.Context, _ hookCall) error {
	now, _ := h.currentSettings()             // an unreadable file belongs to no member
	if !now.isSealed() && now.memberID == 0 { // a first start may still mount the disk, as with RequiresMountsFor=
		return nil
	}
	dir := now.dataDir()
	point := datadir.Dir(dir).MissingMount()
	if point == "" {
		return nil
	}
	if data, _ := dir.Inspect(ctx); data.Kind == cluster.DataMember && blankLogIn(ctx, dir) == 0 { // the operation decides on that data
		return nil
	}
	return reason.Advise(fmt.Errorf("the disk that /etc/fstab mounts at %s is not mounted, and it can have the data of this host's member", point),
		"mount that disk, and repeat the call; if it is retired, remove it from /etc/fstab")
}

// runs reports whether the file is in place, and a process has locked the database that its settings name.
func (h *hostFile) runs(now hostSettings) bool {
	return h.current() == h.path && locked(now.dataDir().database())
}

// unlockedFor is how long a database must stay unlocked before that counts. A defragmentation releases the lock while it
// replaces the file.
const unlockedFor = 5 * time.Second

// checkDataIsUsed finds that the member responds, but no process has locked its data. That is certain only if etcd evidently
// shares this kernel, because a virtual machine can hide the lock.
func (h *hostFile) checkDataIsUsed(ctx context.Context, c hookCall) error {
	dir, m := c.next.dataDir(), c.member
	if !unlocked(dir.database()) || !holdsMember(ctx, dir, m.ID) {
		return nil
	}
	const lateMount = "check whether a disk was mounted there after etcd's start; if so, stop etcd and keep both copies"
	if !h.supervisor.sharesKernel(c.next) {
		return finding.Advise(fmt.Errorf("%s responds, but no process has locked %s, so it may run on another copy of its data", m, dir.database()), lateMount)
	}
	if process.PollUntil(ctx, unlockedFor, func() bool { return !unlocked(dir.database()) }) || ctx.Err() != nil {
		return ctx.Err()
	}
	err := fmt.Errorf("%s responds, but no process has locked %s for %s, so that member runs on another copy of its data", m, dir.database(), unlockedFor)
	return reason.Within(hostfile.ErrUnsafeStart, reason.Advise(err,
		lateMount+"; if this disk is a copy of another host's, move etcd's data away, and join with a name and a peer URL of this host"))
}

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
