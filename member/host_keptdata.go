package member

import (
	"context"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/hook"
)

// followKeptData lets a join use the data directory in its voter's files, if the configured one lacks that voter's data.
// An outdated Spec would otherwise look like lost data, and Config.Rejoin would remove an intact voter.
func (h *host) followKeptData(ctx context.Context) {
	last := h.looker.Last
	mayBeVoter := func(id cluster.ID) bool {
		m, listed := last.ByID(id)
		return id != 0 && (listed && !m.Learner || len(last.Members) == 0)
	}
	file := h.file()
	switch {
	case h.kept.id != 0 && !mayBeVoter(h.kept.id): // its successor gets the configured directory
		h.config.DataDir, h.kept.id = h.kept.configured, 0
	case !h.kept.checked && file != nil && oneOf(h.verb, VerbJoin, VerbPlan) && h.goal.Old == 0:
		h.kept.checked = true
		configured, peerURLs := h.config.DataDir, h.goal.PeerURLs
		// The caller reports the end of ctx, and the data in an unreadable directory.
		dir, _ := hook.Call(ctx, func(ctx context.Context) (DataDir, error) { return file.KeptData(ctx, configured, peerURLs), nil })
		if data, _ := inspect(ctx, dir); mayBeVoter(data.MemberID) {
			h.kept.id, h.kept.configured, h.config.DataDir = data.MemberID, configured, dir
		}
	}
}

// keptData is the state of followKeptData.
type keptData struct {
	checked    bool
	id         cluster.ID // the voter whose directory replaces Config.DataDir; 0 if there is none
	configured DataDir    // the caller's value of that field
}
