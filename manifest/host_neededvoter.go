package manifest

import (
	"context"

	"github.com/etcdjoin/etcdjoin/manifest/internal/portcheck"
)

// This file finds the faults with which a new voter would certainly fail, if the quorum needs it from its add on.

// quorumNeedsAdd reports whether the member is added as a voter, and the quorum is lost until it runs.
func (c hookCall) quorumNeedsAdd() bool { return c.BesideNeededVoter != nil && !c.InMemory }

// checkNeededVoterListens finds a listen address that is missing, or that stays occupied. The start ends the server that
// the supervisor runs now, such as that of Debian's package, so its ports count as free. checkAddresses covers the successor of a running voter.
func (h *hostFile) checkNeededVoterListens(ctx context.Context, c hookCall) error {
	var former []portcheck.Server
	for _, now := range h.supervised() {
		if now.known() {
			former = append(former, now.ports())
		}
	}
	if former == nil && h.content.inPlace() { // the server of an unreadable file may hold any port
		return nil
	}
	return c.next.ports().TryListeners(ctx, former, h.supervisor.launch(c.next).asChild)
}

// checkNeededVoterTrust finds a voter that rejects the new peer certificate, or whose own the new server would reject.
func (h *hostFile) checkNeededVoterTrust(ctx context.Context, c hookCall) error {
	isSuccessor := c.RunningVoter.ID != 0 && c.Unwrapped // checkTrust covers it
	if isSuccessor || h.supervisor.launch(c.next).mayWriteFiles {
		return nil
	}
	return c.next.ports().CheckPeerTrust(ctx, c.BesideNeededVoter)
}
