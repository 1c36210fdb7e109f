package member

import (
	"context"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
)

// ServerState is the state in which a failed call has left the etcd server on this host.
type ServerState string

const (
	// ServerUnknown means that the server may be down, a learner, or without a quorum. It is also the state after
	// a call that takes a member's ID, because such a call can run on any host.
	ServerUnknown ServerState = ""
	// ServerServing means that the server is a voter and served clients at the last check. The call has failed for
	// another reason, and has left it running. A program that embeds etcd should log the error and keep running,
	// because the quorum may need this voter.
	ServerServing ServerState = "serving"
	// ServerStopping means that the server still ran after the stop hook of a Restart, and may stop later.
	ServerStopping ServerState = "stopping"
)

// recordServerState keeps what the facts of a pass show about this host's server.
func (s *scope) recordServerState(ctx context.Context, c decide.Case) {
	if ctx.Err() != nil || s.journal.InUndo() { // an interrupted request is no evidence, and an undo checks no server
		return
	}
	s.serverState = ServerUnknown
	own, _ := c.Own()
	// With a copied configuration, the member at this host's peer URL runs on another host.
	runsHere := c.Data.Kind == cluster.DataUnknown || c.HasDataOf(own.ID) || s.journal.LaunchedID() == own.ID
	if c.Served && runsHere && !s.byID() {
		s.serverState = ServerServing
	}
}

// forgetServerState drops the last check if act can end this host's server. A Restart does that at its stop.
func (s *scope) forgetServerState(act decide.Act) {
	removesOwnMember := act.Do == DoRemove && act.Member.ID == s.journal.Entry.ID
	if removesOwnMember || act.Do == DoArchive {
		s.serverState = ServerUnknown
	}
}
