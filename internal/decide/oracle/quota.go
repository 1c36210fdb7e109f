package oracle

import (
	"cmp"
	"slices"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// usualQuota is etcd's own --quota-backend-bytes. Nobody sets a lower one, so that a smaller
// database needs no wait for the learner's word.
const usualQuota = 2 << 30

// cramped is why a learner must not stay: its quota is less than the database holds. The
// first write that it applies beyond its own quota has it raise the NOSPACE alarm, with a
// vote or without one, and then nobody in the cluster can write. What counts is its own
// database, which may be larger than the leader's: it replays what the others have
// defragmented. Where another member has raised the alarm the cluster is full by itself,
// and one more changes nothing.
func cramped(c Case, m cluster.Seen) error {
	leader, _ := c.Snapshot.ByID(c.Snapshot.Leader)
	quota, holds := cmp.Or(m.Status.Quota, c.Progress.Quota), max(leader.Status.DBSize, m.Status.DBSize)
	var alarmed bool
	for _, id := range c.Snapshot.OutOfSpace() {
		if _, listed := c.Snapshot.ByID(id); listed && id != m.ID { // an alarm outlives its member
			return nil
		}
		alarmed = alarmed || id == m.ID
	}
	switch {
	case quota > 0 && quota <= holds:
		return reason.Of(reason.ErrQuota, "%s has --quota-backend-bytes=%d, and the database %d", m.Member, quota, holds)
	case alarmed:
		return reason.Of(reason.ErrQuota, "%s alone has raised the NOSPACE alarm", m.Member)
	}
	return nil
}

// unsized reports whether a learner's quota is worth a wait: it has not told it yet, and
// etcd's own might be too small.
func unsized(c Case) bool {
	return c.Unsized && slices.ContainsFunc(c.Snapshot.Members, func(m cluster.Seen) bool { return m.Status.DBSize >= usualQuota })
}
