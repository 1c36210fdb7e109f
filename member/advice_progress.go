package member

import (
	"context"
	"errors"
	"fmt"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/classify"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/internal/watch"
)

// This file has the advisers for a call that has run out of time.

// adviseOnDeadline suggests more time if the caller's deadline ended the wait for the joining member. Unless
// Config.OnFailure is Keep, each retry with the same deadline would add the member and remove it again.
func (r *reporter) adviseOnDeadline(err error) error {
	awaitsMember := r.journal.Entry.ID != 0 && oneOf(r.step, StepAdd, StepStart, StepCatchUp)
	if !errors.Is(err, context.DeadlineExceeded) || !awaitsMember || r.config.OnFailure == Keep {
		return err
	}
	if errors.Is(err, reason.ErrNoQuorum) || errors.Is(err, reason.ErrQuorumAtRisk) {
		return err // the other voters are the cause
	}
	var hint string
	switch r.verb {
	case VerbJoin:
		hint = "give Join more time"
	case VerbReplace:
		hint = "give Replace more time"
	default:
		return err
	}
	phase, booting := mayBeBooting(err)
	switch {
	case booting && phase == cluster.NotStarted && r.config.Exited == nil: // the server may have exited at once
		hint = "read etcd's log on this host; " + setExited
	case booting:
		hint = "if etcd's log shows a normal start, " + hint
	case !reason.HasDefaultHint(err, context.DeadlineExceeded):
		return err // the hint for a known cause is more useful
	}
	return reason.WithHint(err, hint)
}

// mayBeBooting reports whether err is the wait for a server that has not responded yet and shows no
// known fault. It also returns the phase of that server.
func mayBeBooting(err error) (cluster.Phase, bool) {
	stall, ok := errors.AsType[*cluster.StallError](err)
	if !ok || !oneOf(stall.Progress.Phase, cluster.NotStarted, cluster.Unreachable) {
		return "", false
	}
	knownFault := hasKnownCause(stall.Progress)
	return stall.Progress.Phase, !knownFault && !reason.HintWasSet(err)
}

const loadAndLink = "the write load and the bandwidth of the link to the leader"

// courseHints are the hints at a deadline for a catch-up that more time may never complete.
var courseHints = map[watch.Course]string{
	watch.LagUnknown:       "its lag is unknown: check " + loadAndLink + ", and the MTU",
	watch.LagPersists:      "it is not gaining on the leader: check its disk, " + loadAndLink,
	watch.FirstSnapshot:    "a snapshot is still in transit: check " + loadAndLink + ", and that the deadline covers the transfer",
	watch.SnapshotRepeated: "it needs more than one snapshot: check " + loadAndLink,
}

// adviseOnCatchUp names the write load and the link if the deadline has ended a catch-up, unless the lag was falling.
func (r *reporter) adviseOnCatchUp(err error) error {
	stall, stalled := errors.AsType[*cluster.StallError](err)
	watchedWholeWait := r.server != nil && !r.goal.Stepping()
	if !watchedWholeWait || !errors.Is(err, context.DeadlineExceeded) || !stalled {
		return err
	}
	p, course := stall.Progress, r.server.Course()
	catchesUp := oneOf(p.Phase, cluster.Responding, cluster.CatchingUp, cluster.Fetching, cluster.NoContact)
	justStarted := course == watch.LagUnknown && p.Elapsed < usualStart
	if !catchesUp || justStarted || course == watch.LagFalls {
		return err
	}
	onlyUnreachable := p.Phase == cluster.Responding && classify.Refused(errors.New(p.ReadError)) // it shows no lag
	causeKnown := p.LagGrowth > 0 || p.Restarts > 1 || hasKnownCause(p) || onlyUnreachable
	hint := courseHints[course]
	if classify.NoLeader(p.ReadError) && oneOf(course, watch.LagUnknown, watch.LagPersists) {
		hint = "it has no contact with the leader: check its peer certificate, the firewalls, the MTU and its log"
	}
	switch {
	case reason.HasDefaultHint(err, context.DeadlineExceeded):
		return reason.WithHint(err, hint)
	case stall.Advice() != "" && !reason.HintWasSet(err) && !causeKnown:
		return reason.WithHint(err, hint+"; also "+stall.Advice())
	}
	return err
}

// adviseOnOneWay names the peer port if snapshots fail and the leader could not connect to the server. Log
// entries use the connections that the server opens itself, but a snapshot needs a connection from the leader.
func (r *reporter) adviseOnOneWay(err error) error {
	stall, ok := errors.AsType[*cluster.StallError](err)
	switch snapshotsFail := ok && stall.Progress.Failed > 0; {
	case snapshotsFail && r.oneWay:
		return reason.WithHint(err, "the leader could not connect to its peer port to send a snapshot: check the firewalls and the leader's log; "+
			"after a change of the peer URL, undo it as in docs/procedures/changes.md")
	case snapshotsFail && r.goal.Restarts: // the leader's metrics still count its connections to a former peer URL
		return reason.WithGuess(err, "after a change of the peer URL, the leader may be unable to connect to its peer port: "+
			"undo that change as in docs/procedures/changes.md")
	}
	return err
}

// adviseOnDefragmentation names a defragmentation if the only voter has stopped responding during its snapshot. On
// etcd 3.5 it then returns no member list either, so the rules cannot give this hint.
func (op *operation) adviseOnDefragmentation(err error) error {
	mayBeOnlyVoter := len(op.looker.Last.Voters()) <= 1 // a Step may know no voters
	if errors.Is(err, reason.ErrUnreachable) && op.hangsDuringSnapshot(err) && mayBeOnlyVoter {
		return reason.WithGuess(err, decide.DefragmentationHint)
	}
	return err
}

// adviseOnNarrowLink names EndpointTimeout if the cluster has stopped responding during the snapshot, which may
// delay every request on this host's link. The growing file is no progress, because it also grows if the cluster is blocked.
func (op *operation) adviseOnNarrowLink(err error) error {
	noResponse := errors.Is(err, reason.ErrUnreachable) || errors.Is(err, reason.ErrNoList)
	if noResponse && op.hangsDuringSnapshot(err) {
		return reason.WithGuess(err, "if the snapshot fills this host's link, raise ClientConfig.EndpointTimeout")
	}
	return err
}

// hangsDuringSnapshot reports whether a failed read has had no refusal, and the joining server was receiving a snapshot.
func (op *operation) hangsDuringSnapshot(err error) bool {
	wasReceiving := op.read.memory.Server.Transfer.Bytes > 0 && !op.hasReadCluster() // in an earlier Step
	return !classify.Refused(err) && (op.server.Receiving() || wasReceiving)
}

// adviseOnInterruption gives a more exact hint if a cancellation or a deadline has ended the operation.
func (r *reporter) adviseOnInterruption(err error) error {
	proof, ok := errors.AsType[*cluster.SilenceError](err)
	canceledProofOfDeath := errors.Is(err, context.Canceled) && ok
	promoting := r.journal.Entry.Promotion.InFlight() && r.step == StepPromote
	switch {
	case canceledProofOfDeath && proof.StepInterval == 0: // if Steps were too far apart, the hint of err says so
		return reason.WithHint(err, fmt.Sprintf("try again, and wait more than %s", proof.Needs))
	case promoting && classify.IsDeadline(err) && !errors.Is(err, reason.ErrOneWay):
		return reason.WithHint(err, "call again to see if it was promoted")
	}
	return err
}
