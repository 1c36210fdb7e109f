package manifest

import (
	"context"
	"fmt"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/internal/peerurl"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// This file keeps a voter on its current data if the Spec names another directory.

// leavesData reports whether the Spec's directory lacks the data of the member id that the settings now name, or has an
// older copy. A voter that starts on such a copy can lose writes.
func (h *hostFile) leavesData(ctx context.Context, now hostSettings, id cluster.ID) bool {
	switch {
	case h.rendered == nil || h.data.Dir == "" || !now.knowsDataDir() || now.dataDir() == h.data:
		return false
	case !holdsDataOf(ctx, h.data, id):
		return true
	}
	current, _ := now.dataDir().AppliedIndex(ctx) // an unreadable database counts as older
	requested, _ := h.data.AppliedIndex(ctx)
	return requested < current && !h.hasDataOf(now)
}

// checkKeepsData finds a Spec that takes the member from its current data to an older copy.
func (h *hostFile) checkKeepsData(ctx context.Context, c hookCall) error {
	now, found := h.settingsOf(ctx, c.start)
	if !found || !holdsMember(ctx, h.data, c.member.ID) || !h.leavesData(ctx, now, c.member.ID) {
		return nil
	}
	return reason.Advise(fmt.Errorf("%s has an older copy of this member's data than %s, so the member could lose writes there", h.data.Dir, now.dataDir().Dir),
		"correct Spec.DataDir; to move the data, stop etcd before you copy it")
}

// KeptData implements [hostfile.File].
func (h *hostFile) KeptData(ctx context.Context, configured hostfile.DataDir, peerURLs []string) hostfile.DataDir {
	if now, found := h.settingsWithOtherData(ctx, configured, peerURLs); found {
		return now.dataDir()
	}
	return nil
}

// settingsWithOtherData returns the current settings of the member with these peer URLs, if they name its data, and
// the Spec's directory lacks that member. configured is the config's DataDir, which the caller may have replaced.
func (h *hostFile) settingsWithOtherData(ctx context.Context, configured hostfile.DataDir, peerURLs []string) (_ hostSettings, found bool) {
	if h.rendered == nil || configured != h.data {
		return hostSettings{}, false
	}
	for _, now := range h.supervised() {
		if now.dataDir() == h.data || !now.knowsDataDir() || !peerurl.SameSet(now.own().PeerURLs, peerURLs) {
			continue
		}
		if data, _ := now.dataDir().Inspect(ctx); data.Kind == cluster.DataMember && !holdsDataOf(ctx, h.data, data.MemberID) {
			return now, true
		}
	}
	return hostSettings{}, false
}
