package member

import (
	"cmp"
	"context"
	"errors"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/ask"
	"github.com/etcdjoin/etcdjoin/internal/carry"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/hook"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// The Start hook of a pod can write a blank log, which has only the IDs of a new learner. Every operation takes that log
// for an empty directory, so a member that has run counts as wiped there. etcd would take the IDs nevertheless, so the log
// is discarded in an undo, and before the start of another member.

// newLearner returns the facts with which the Start hook may write a blank log for m; nil if it must not.
func (h *host) newLearner(c decide.Case, m cluster.Member) *hostfile.NewLearner {
	if h.config.SkipSeal || !decide.MayStartOnBlankLog(c, m) {
		return nil
	}
	learner := &hostfile.NewLearner{Leader: c.Snapshot.Leader}
	for _, voter := range c.Snapshot.VotersInContact() {
		learner.Voters = append(learner.Voters, voter.ID)
	}
	learner.ReadAgain = func(ctx context.Context) (cluster.Member, error) {
		list, err := h.ask.List(ctx, c.Snapshot)
		own, listed := ask.Find(list, m.ID)
		if err == nil && (!listed || list.ClusterID != c.Snapshot.ClusterID) {
			err = reason.ErrGone
		}
		return own, err
	}
	return learner
}

// withoutBlankLog returns data, or an empty directory if data is only a blank log.
func withoutBlankLog(data cluster.DataInfo) cluster.DataInfo {
	origin := carry.Get(data)
	if !origin.Blank {
		return data
	}
	empty := cluster.DataInfo{Kind: cluster.DataEmpty}
	carry.Set(&empty, carry.Origin{Dir: origin.Dir, Path: origin.Path, Ignored: uint64(data.MemberID)})
	return empty
}

// ignoredLog returns the member whose blank log [inspect] has left out of data; 0 if there is none.
func ignoredLog(data cluster.DataInfo) cluster.ID { return cluster.ID(carry.Get(data).Ignored) }

// memberOfLog returns the member of the data, or of its blank log.
func memberOfLog(data cluster.DataInfo) cluster.ID { return cmp.Or(data.MemberID, ignoredLog(data)) }

// abandonedLog reads the learner whose blank log is missing from the data directory; 0 unless the rules need it.
func (h *host) abandonedLog(ctx context.Context, c decide.Case) (id cluster.ID) {
	if file := h.file(); file != nil && decide.NeedsAbandonedLog(c) {
		id, _ = hook.Call(ctx, func(ctx context.Context) (cluster.ID, error) { return file.AbandonedLog(ctx), nil }) // no change follows the end of ctx
	}
	return id
}

// discardOtherBlankLog prepares the start of m. A server on the blank log of another member is stopped first: it knows
// no peer, and so never learns of its removal.
func (h *host) discardOtherBlankLog(ctx context.Context, c decide.Case, m cluster.Member) error {
	other := ignoredLog(c.Data)
	if other == 0 || other == m.ID {
		return nil
	}
	var err error
	if h.config.Stop != nil && h.hasBlankLogOf(ctx, other) {
		_, err = h.callStop(ctx, h.stopSpec(other), h.currentMembers(ctx))
	}
	if err == nil {
		err = h.discardBlankLog(ctx, other)
	}
	if err != nil {
		return hookFailed(ctx, err, "etcd was not started, because the blank log of member %s could not be discarded", other)
	}
	return nil
}

// discardBlankLog empties the data directory if it has only the blank log of this member.
func (h *host) discardBlankLog(ctx context.Context, id cluster.ID) error {
	if !h.hasBlankLogOf(ctx, id) {
		return nil
	}
	if err := hook.Do(ctx, h.config.DataDir.Archive); err != nil {
		return err
	}
	if h.hasBlankLogOf(ctx, id) {
		return errors.New("the Archive hook left the log in place")
	}
	return nil
}

func (h *host) hasBlankLogOf(ctx context.Context, id cluster.ID) bool {
	data, err := h.recentData(ctx)
	return err == nil && ignoredLog(data) == id
}
