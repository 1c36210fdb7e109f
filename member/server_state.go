package member

import (
	"context"
	"slices"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/ask"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/hook"
)

// ServerState is the state in which a failed call has left the etcd server on this host.
type ServerState string

const (
	// ServerUnknown means that the server may be down, or is no voter. It is also the state after a call that takes
	// only a member's ID, because such a call can run on any host.
	ServerUnknown ServerState = ""
	// ServerRunning means that the server is a voter, and has locked its data or served clients at the last check.
	// A program that embeds etcd should log the error and keep running, because the quorum may need this voter.
	ServerRunning ServerState = "running"
	// ServerStopping means that the voter still ran after the stop hook of a Restart, and may stop later.
	ServerStopping ServerState = "stopping"
)

// lockCheckWithin limits the last check of the data directory, which can delay an error beyond the caller's deadline.
const lockCheckWithin = time.Second

// recordRunningVoter keeps the voter that the facts of a pass show serving on this host.
func (s *scope) recordRunningVoter(ctx context.Context, c decide.Case) {
	if ctx.Err() != nil || s.journal.InUndo() { // an interrupted request is no evidence, and an undo checks no server
		return
	}
	s.runningVoter = 0
	own, _ := c.Own()
	// With a copied configuration, the member at this host's peer URL runs on another host.
	runsHere := c.Data.Kind == cluster.DataUnknown || c.HasDataOf(own.ID) || s.journal.LaunchedID() == own.ID
	if c.Served && runsHere {
		s.runningVoter = own.ID
	}
}

// serverState returns the value of [JoinError.Server].
func (op *operation) serverState() ServerState {
	if op.byID() {
		return ServerUnknown
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(op.looker.Context()), lockCheckWithin)
	defer cancel()
	id := op.host.voterThatRuns(ctx)
	awaitsStop := op.goal.Restarts && op.report.step != StepCheck && !op.oldStopped && op.journal.Entry.Server.State == decide.NotLaunched
	switch {
	case id == 0, slices.ContainsFunc(op.write.removed, hasID(id)):
		return ServerUnknown
	case awaitsStop:
		return ServerStopping
	}
	return ServerRunning
}

// voterThatRuns returns the voter that runs on this host; 0 if there is no evidence of one. The lock of the data
// comes first, because it is recent, and needs neither a quorum nor a login.
func (h *host) voterThatRuns(ctx context.Context) cluster.ID {
	unlocked, _ := hook.Call(ctx, func(context.Context) (bool, error) { return h.dataUnlocked(), nil })
	if unlocked || ctx.Err() != nil {
		return 0
	}
	if h.runningVoter != 0 || !h.dataLocked(ctx) {
		return h.runningVoter
	}
	data, err := inspect(ctx, h.config.DataDir)
	if err != nil || data.Kind != cluster.DataMember || !h.mayBeVoter(data) {
		return 0
	}
	return data.MemberID
}

// mayBeVoter reports whether the member in data is a voter, or is being promoted. Without a member list, data decides.
func (h *host) mayBeVoter(data cluster.DataInfo) bool {
	if !h.hasReadCluster() {
		m, listed := ask.Find(cluster.List{Members: data.Members}, data.MemberID)
		return listed && !m.Learner
	}
	m, listed := h.looker.Last.ByID(data.MemberID)
	promoted := m.ID == h.journal.Entry.ID && h.journal.Entry.Promotion != decide.NotPromoted
	return listed && h.isDataOf(data, m.ID) && (!m.Learner || promoted)
}
