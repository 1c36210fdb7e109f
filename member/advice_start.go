package member

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/carry"
	"github.com/etcdjoin/etcdjoin/internal/classify"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/errtype"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/internal/peerurl"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/internal/watch"
	"github.com/etcdjoin/etcdjoin/version"
)

// This file has the advisers for a server that has not come up.

// adviseOnUnstarted adds likely causes to the error's text if a started server never joined.
func (op *operation) adviseOnUnstarted(err error) error {
	if !op.launchedButNeverJoined() {
		return err
	}
	if op.config.Start == nil {
		if phase, booting := mayBeBooting(err); booting && phase == cluster.NotStarted && !op.byID() {
			return reason.WithHint(err, "set Config.Start; to start etcd yourself after the call, use learner.Add and then learner.Promote; "+
				"if another program starts etcd, check its log")
		}
		return err
	}
	stalled := errtype.Has[*cluster.StallError](err)
	outdatedInitialCluster := strings.Contains(err.Error(), "member count is unequal")
	if !stalled && !outdatedInitialCluster {
		return err
	}
	if launch := op.journal.Entry.Server; launch.Starts > 1 {
		err = fmt.Errorf("%w; Start was called again, last with the initial cluster %s, and must replace a server that has another one",
			err, reason.Shown(launch.InitialCluster))
	}
	if stalled && op.config.DataDir == nil {
		err = fmt.Errorf("%w; a reused volume may hold the data of a removed member (Config.DataDir detects that)", err)
	}
	return err
}

// adviseOnPeerPorts explains a start that has failed because the new server cannot reach the voters.
func (op *operation) adviseOnPeerPorts(err error) error {
	own, listed := op.looker.Last.ByID(op.journal.Entry.ID)
	problem, hint := decide.UnusablePeerPort(op.looker.Last, op.read.survey)
	if problem == "" || !listed || own.Started() {
		return err
	}
	loopback := decide.UnreachableLoopback(op.looker.Last, op.read.survey)
	explained := fmt.Errorf("%w; %s", err, problem)
	exit, exited := errors.AsType[*cluster.ExitError](err)
	stall, stalled := errors.AsType[*cluster.StallError](err)
	switch {
	case exited && exit.Advice() != "": // the server has failed for another cause first
		return err
	case stalled && oneOf(stall.Progress.Phase, cluster.CatchingUp, cluster.Fetching, cluster.UnreachableFromHere): // it has reached the leader
		return err
	case loopback != "" && (exited || errors.Is(err, reason.ErrStalled)):
		return reason.WithHint(reason.Final(explained), loopback)
	case exited, stalled:
		// The network may recover, or the server may be slow and in another network namespace than this program.
		return reason.WithGuess(explained, cmp.Or(loopback, hint))
	}
	return err
}

// adviseOnOldData names the data directory if the started server has run as a removed member. With
// Config.DataDir, the rules find such data before the start.
func (op *operation) adviseOnOldData(err error) error {
	if op.config.DataDir != nil || !op.launchedButNeverJoined() {
		return err
	}
	exit, ok := errors.AsType[*cluster.ExitError](err)
	if !ok {
		return err
	}
	if !exit.Removed() {
		if exit.Code != 0 || exit.Advice() != "" {
			return err
		}
		// Exit code 0 fits a removed member, but an operator or a supervisor may also have stopped the server.
		return reason.WithHint(err, "read etcd's log; Config.DataDir would detect the data of a removed member")
	}
	if hint := decide.OutdatedListHint(op.looker.Last); hint != "" {
		return reason.WithHint(err, "archive the data of the removed member, and "+hint)
	}
	return reason.WithHint(err, "archive the old data of the removed member; Config.DataDir with Config.Rejoin does that")
}

// adviseOnHiddenData names the step that the operator must take, because Config.DataDir cannot read the data.
func (op *operation) adviseOnHiddenData(err error) error {
	if !op.host.dataHidden {
		return err
	}
	const because = ", because the library cannot read its data directory"
	exit, exited := errors.AsType[*cluster.ExitError](err)
	clusterIsDown := errors.Is(err, reason.ErrNoQuorum) || errors.Is(err, reason.ErrUnreachable)
	switch {
	case exited && exit.Removed() && op.launchedButNeverJoined():
		return reason.WithHint(err, "move etcd's old data away yourself"+because)
	case clusterIsDown && op.verb == VerbJoin && !op.launched():
		return reason.WithGuess(err, "if this host's member is down and still has its data, start etcd yourself"+because)
	}
	return err
}

// adviseOnClientPort explains an error that results from passing a member's client URL as the peer URL.
func (op *operation) adviseOnClientPort(err error) error {
	if own, _ := op.looker.Last.ByURLs(op.goal.PeerURLs); own.Learner && peerurl.Overlap(own.PeerURLs, own.ClientURLs) {
		return reason.WithGuess(err,
			"this peer URL may be the member's client port: call Abort with it, then join with the URL of its peer port")
	}
	conflict := errors.Is(err, reason.ErrURLInUse) || errors.Is(err, reason.ErrNameTaken) || errors.Is(err, reason.ErrAddress)
	if !conflict {
		return err
	}
	for _, m := range op.looker.Last.Members {
		if !peerurl.Overlap(op.goal.PeerURLs, m.ClientURLs) {
			continue
		}
		if m.Name == op.goal.Name {
			return reason.WithHint(err, "this is the member's client port: pass its peer URL, "+reason.Shown(strings.Join(m.PeerURLs, ",")))
		}
		return reason.WithHint(err, fmt.Sprintf("this is the client port of %q: pass the peer URL of the joining member", m.Name))
	}
	return err
}

// launchedButNeverJoined reports whether the server was started, but the member list shows its member as not started.
func (s *scope) launchedButNeverJoined() bool {
	own, listed := s.looker.Last.ByID(s.journal.LaunchedID())
	return listed && !own.Started()
}

// adviseOnFirstList names the members whose outdated member list may have kept the started server from joining.
func (op *operation) adviseOnFirstList(err error) error {
	members := decide.ContactedFirst(op.looker.Last, op.journal.Entry.ID)
	neverResponded := errors.Is(err, reason.ErrStalled) && op.launchedButNeverJoined() && !op.server.HasResponded()
	listsDiffer := strings.Contains(err.Error(), "error validating peerURLs")
	if len(members) > 0 && (listsDiffer || neverResponded && op.config.Exited == nil) {
		return reason.WithGuess(err, decide.FirstListHint(members))
	}
	return err
}

// adviseOnSupervisor gives the advice of the Exited hook if the operation has failed because its server is missing.
// For example, that hook knows that the kubelet has not started the pod, so more time would not help.
func (r *reporter) adviseOnSupervisor(err error) error {
	missing := []error{reason.ErrNotLive, reason.ErrNoQuorum, reason.ErrUnreachable, reason.ErrNoList}
	if !slices.ContainsFunc(missing, func(why error) bool { return errors.Is(err, why) }) {
		return err
	}
	return hostfile.WithSupervisorHint(err, r.serverWarning)
}

// setExited is the hint for a join that cannot see whether its server has exited.
const setExited = "set Config.Exited, so that an exit ends the join with its cause"

// exitIsUnseen reports whether the Start hook has started a server whose exit no hook would report.
func (s *scope) exitIsUnseen() bool {
	return s.launched() && s.config.Start != nil && s.config.Exited == nil
}

// adviseOnUnseenExit names etcd's log and Config.Exited if the started server has been missing until the stall,
// or is missing from the quorum.
func (op *operation) adviseOnUnseenExit(err error) error {
	if !op.exitIsUnseen() {
		return err
	}
	own, _ := op.looker.Last.ByURLs(op.goal.PeerURLs)
	_, missing := mayBeBooting(err)
	switch {
	case missing && errors.Is(err, reason.ErrStalled):
		return reason.WithGuess(err, setExited)
	case errors.Is(err, reason.ErrNoQuorum) && own.Voting() && own.Liveness != cluster.Alive && classify.Refused(own.Err):
		return reason.WithGuess(err, "the etcd that this call has started refuses connections, so read its log; "+setExited)
	}
	return err
}

// adviseOnLostServer names the usual causes if the server has responded, and has then refused connections until the stall.
func (op *operation) adviseOnLostServer(err error) error {
	stall, ok := errors.AsType[*cluster.StallError](err)
	if !errors.Is(err, reason.ErrStalled) || !ok {
		return err
	}
	p := stall.Progress
	refuses := p.Phase == cluster.Unreachable && classify.Refused(errors.New(p.ReadError+p.PortError))
	causeKnown := p.Restarts > 1
	if !refuses || !op.server.HasResponded() || causeKnown {
		return err
	}
	return reason.WithGuess(err, "etcd has run before, so also check its memory limit and its supervisor's restarts")
}

// adviseOnHungMember names a voter that can block the first start. A new server requests the version of each
// member before it serves its own peer port. Before 3.6 that has no time limit, so two new servers can wait for each other.
func (op *operation) adviseOnHungMember(err error) error {
	stall, ok := errors.AsType[*cluster.StallError](err)
	if !ok || !op.launchedButNeverJoined() || op.server.HasResponded() {
		return err
	}
	p := stall.Progress
	justTimedOut := p.Phase == cluster.NotStarted && strings.Contains(p.ReadError, context.DeadlineExceeded.Error())
	hangs := p.Phase == cluster.Unreachable || justTimedOut
	release := cmp.Or(op.config.ServerVersion, version.Lowest(op.looker.Last.ServerVersions()...))
	if !hangs || release.AtLeast(version.MustParse("3.6.0")) {
		return err
	}
	for _, m := range op.looker.Last.Voters() {
		if m.ID != op.journal.LaunchedID() && m.Liveness != cluster.Alive && !m.Ghost && !classify.Refused(m.Err) {
			return reason.WithGuess(err, fmt.Sprintf("if the etcd of %s hangs too, restart that one and repeat the call: "+
				"before 3.6, a new server waits for it without a time limit", m.Member))
		}
	}
	return err
}

// adviseOnOwnAddress names NAT if the learner has reached the cluster, but has never responded to this host
// at a peer URL whose address this host lacks.
func (r *reporter) adviseOnOwnAddress(err error) error {
	stall, stalled := errors.AsType[*cluster.StallError](err)
	own, _ := r.looker.Last.ByID(r.journal.Entry.ID)
	reachedCluster := own.Learner && own.Started()
	if !stalled || errtype.Has[usualWait](err) || !reachedCluster || r.config.Start == nil {
		return err
	}
	p := stall.Progress
	runs := p.Phase.Responds() || p.Phase == cluster.UnreachableFromHere
	// A read that gets no connection fails only after probe.Timeout. A read through a learner that lags is pending too.
	firstReadHangs := p.ReadError == "" && p.Pending >= usualStart && p.Lag() == 0
	noConnection := carry.Get(p).Read != carry.Unready && classify.NoConnection(p.ReadError)
	neverResponded := own.Liveness != cluster.Alive && p.ReadAt.IsZero() && (noConnection || firstReadHangs)
	catchesUp := p.Receiving || r.server != nil && r.server.Course() == watch.LagFalls
	causeKnown := hasKnownCause(p)
	if !runs || !neverResponded || catchesUp || causeKnown || !r.ask.MayBeBehindNAT(own.PeerURLs) {
		return err
	}
	firewall := cluster.StallError{Progress: cluster.Progress{Phase: cluster.UnreachableFromHere}}
	err = reason.WithHint(err, cmp.Or(reason.OwnHint(err), firewall.Advice()))
	return reason.WithGuess(err, fmt.Sprintf("if etcd runs on this host, behind NAT without hairpin, add the address of %s to the interface lo; "+
		"alternatively call learner.Promote from another host", reason.Shown(strings.Join(own.PeerURLs, ","))))
}
