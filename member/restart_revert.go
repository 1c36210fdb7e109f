package member

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/hook"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/internal/pace"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/version"
)

// This file takes the settings of a failed Restart back. The return is a second Restart of the voter that is now down, so it
// has the same checks of the host, the release and the data's format. The first Restart keeps its lock until the return has ended.

// oldServer is what a Restart knows of the voter that it stops.
type oldServer struct {
	files     hostfile.Previous // nil if no return is possible
	unwritten bool              // the Start hook has failed to write the new files, as on a full disk
	release   version.Version
}

func (old oldServer) close() {
	if old.files != nil {
		old.files.Close()
	}
}

// rememberOldServer reads the files of the voter that Restart is about to stop.
func (op *operation) rememberOldServer(ctx context.Context, c decide.Case, spec StartSpec) (old oldServer) {
	own, _ := c.Own()
	old.release, _ = version.Parse(own.Status.Version) // zero if it is unknown
	file := op.config.HostFile
	if file == nil || op.config.SkipRevert || op.config.Exited == nil || !decide.OwnVoterServes(c) {
		return old
	}
	// No stop follows the end of ctx.
	old.files, _ = hook.Call(ctx, func(ctx context.Context) (hostfile.Previous, error) {
		return file.Remember(ctx, hostfile.StartSpec(spec), !op.config.SkipSeal), nil
	})
	return old
}

// startAfterStop starts the new server. If the hook cannot write its files, the return starts the unchanged ones. That
// needs no Config.Exited, and also works for the files of another tool, because it puts nothing back.
func (op *operation) startAfterStop(ctx context.Context, c decide.Case, act decide.Act) (*wait, error) {
	ctx, unwritten := hostfile.WithUnwrittenReport(ctx)
	w, err := op.start(ctx, c, act)
	if unchanged := unwritten(); err != nil && unchanged != nil && !op.config.SkipRevert {
		op.old.close()
		op.old.files, op.old.unwritten = unchanged, true
	}
	return w, err
}

// mustReturn reports whether the voter needs its previous files after the operation has failed with err.
func (op *operation) mustReturn(ctx context.Context, err error) bool {
	if op.old.unwritten { // a start follows each stop, even after the end of ctx
		return true
	}
	stopped := op.oldStopped && op.old.files != nil
	return stopped && decide.SettingsMayHaveFailed(err, op.launchedNone(ctx, err)) && ctx.Err() == nil
}

// revert starts the voter with its previous files if the new ones have failed with e, and adds the result to e.
func (op *operation) revert(ctx context.Context, e *JoinError) {
	if op.oldStopped && op.launched() && errors.Is(e.Err, context.Canceled) {
		e.Undone = "this host's etcd was stopped and started with the new settings, and may still fail; no settings were taken back"
	}
	if !op.mustReturn(ctx, e.Err) {
		return
	}
	ctx, release := outlast(ctx, op.config.UndoWithin)
	defer release()
	change, err := hook.Call(ctx, op.old.files.Compare)
	if err != nil {
		e.Undone = e.clusterState() + "; no settings were taken back, because " + reason.Problem(err)
	}
	if change == nil {
		return
	}
	names := ""
	if len(change.Settings) > 0 {
		names = " (" + strings.Join(change.Settings, ", ") + ")"
	}
	op.report.warn("etcd has not started with the new settings" + names + ", so the call tries the previous ones: " + reason.Problem(e.Err))
	err = op.restartPrevious(ctx, change)
	if failed, ok := errors.AsType[*JoinError](err); ok {
		err = failed.Err
	}
	switch inPlace := op.old.files.InPlace(); {
	case err == nil && inPlace:
		e.Undone = "this host's etcd runs with the previous settings again" + names + admissionOf(change) + op.otherBinary(ctx)
		e.Hint = hintAfterReturn(e.Hint)
		e.Err = reason.Final(reason.Wrap(reason.ErrReverted, e.Err))
		e.Last = nil // the requests have failed only while etcd was down
	case err == nil:
		e.Undone = "this host's etcd runs after a second start, but the Start hook has not put the previous settings back"
	case inPlace:
		e.Undone = "this host's etcd may be down, and has the previous settings again" + names + admissionOf(change) +
			"; their start has failed too: " + reason.Problem(err)
		e.Err = reason.Final(e.Err) // a repeated call would apply the new settings without a return
	case errors.Is(err, errNewServerRuns):
		e.Undone = "no settings were taken back, because " + reason.Problem(err)
	default:
		e.Undone = e.clusterState() + "; no settings were taken back, because the previous ones cannot be started: " + reason.Problem(err)
	}
}

// launchedNone reports whether the supervisor has launched no server, after the operation has failed with err.
// An error of the Start hook does not prove that, because a wrapper can fail after the launch. So it waits for a server then.
func (op *operation) launchedNone(ctx context.Context, err error) bool {
	launch := op.journal.Entry.Server
	hookReturned := time.Since(launch.CalledAt) < op.config.StartTimeout
	if startFailed := launch.State == decide.MaybeLaunched && errors.Is(err, reason.ErrHook) && hookReturned; !startFailed {
		return errors.Is(op.report.serverWarning, hostfile.ErrNotStarted)
	}
	ctx, cancel := context.WithTimeout(ctx, min(settlesWithin, pace.HalfTimeLeft(ctx)))
	defer cancel()
	for !op.host.dataLocked(ctx) {
		if !pace.Sleep(ctx, shortPause) {
			return true
		}
	}
	return false
}

// hintAfterReturn replaces the parts of a hint that assume a stopped voter.
func hintAfterReturn(hint string) string {
	cause, next := strings.TrimSuffix(hint, "; "+rolloutHint), reason.Hint(reason.ErrReverted)
	if cause == reason.Hint(reason.ErrNotLive) {
		return next
	}
	return cause + "; " + next
}

// restartPrevious calls Restart with the previous files.
func (op *operation) restartPrevious(ctx context.Context, change *hostfile.Return) error {
	inner := op.innerEngine()
	if change.OtherProgram {
		inner.config.ServerVersion = cmp.Or(change.Release, op.old.release)
	}
	if op.config.MetricsURL == op.config.HostFile.DefaultMetricsURL(nil) { // otherwise the caller has chosen it
		inner.config.MetricsURL = change.MetricsURL
	}
	if op.old.unwritten { // a seal could not be written either
		inner.config.SkipSeal = true
	}
	ctx = hostfile.With(ctx, func(call *hostfile.Call) { call.Previous = op.old.files })
	_, err := inner.Restart(ctx, strings.Join(op.goal.PeerURLs, ","))
	return err
}

// settlesWithin is how long a return waits until a server that may have been launched opens its data, or exits again.
const settlesWithin = 15 * time.Second

var errNewServerRuns = reason.WithText(reason.ErrNotLive, "this host's etcd runs again with the new settings")

// spareNewServer replaces the stop in a return. The server of m may have overcome a temporary fault, and may serve clients.
func (op *operation) spareNewServer(m cluster.Member) (*wait, error) {
	if time.Since(op.report.began) > settlesWithin {
		return nil, errNewServerRuns
	}
	return op.wait.because(m, errNewServerRuns, forServer), nil
}

// admissionOf continues a sentence about the previous settings if they admit further clients.
func admissionOf(change *hostfile.Return) string {
	if len(change.Admitting) == 0 {
		return ""
	}
	return ", which admit clients that the new ones keep out (" + strings.Join(change.Admitting, ", ") + ")"
}

// otherBinary continues that sentence if the server runs another release than before the call.
func (op *operation) otherBinary(ctx context.Context) string {
	s, _ := op.read.snapshot(ctx, true) // an unreadable cluster shows no release
	own, _ := s.ByID(op.host.lastStart.MemberID)
	now, err := version.Parse(own.Status.Version)
	if err != nil || op.old.release.IsZero() || now == op.old.release {
		return ""
	}
	return fmt.Sprintf(", but with the installed etcd %s instead of %s", now, op.old.release)
}
