package manifest

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/etcdjoin/etcdjoin/internal/atomicfile"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/manifest/internal/finding"
	"github.com/etcdjoin/etcdjoin/manifest/internal/kubelet"
)

// stopHook returns a hook that hides the file, because the next start needs those settings. After a removal, the hook
// deletes a rendered file.
func (k kubeletSupervisor) stopHook() func(context.Context) error {
	return func(ctx context.Context) error {
		switch isRemoved := hostfile.Of[hostfile.StopCall](ctx).Removed != nil; {
		case isRemoved && k.file.rendered != nil:
			return guardStop(StaticPod, k.path, warnBefore(podMismatches(k.path), k.remove))(ctx)
		case isRemoved || hostfile.Of[hostfile.Call](ctx).InRestart:
			return EditStop(k.path)(ctx)
		}
		return k.stopMember(ctx)
	}
}

// remove deletes the files of a removed member, and the kubelet stops the pod soon after. It does not wait for that;
// [DataDir.Archive] does.
//
// By default, the kubelet kills etcd after 30 seconds. With an election timeout of 5 seconds, its
// shutdown can need all of that time; see Process.StopWithin.
func (k kubeletSupervisor) remove(ctx context.Context) error {
	current := k.current()
	if info, _ := atomicfile.Stat(current); info == nil { // Remove reports other faults
		hostfile.ReportNothingStopped(ctx)
	}
	if err := k.file.keepCopies(); err != nil { // the server must stop nevertheless
		return errors.Join(err, atomicfile.Rename(current, stoppedName(k.path)))
	}
	return errors.Join(mapped([]string{sealingName(k.path), current, stoppingName(k.path), untriedName(k.path), blankName(k.path)}, atomicfile.Remove)...)
}

// stopMember hides the file for a program that calls the Stop hook. For a running member it also leaves .NAME.stopping.
// A join can then tell a server that is about to end from one that another file has started.
func (k kubeletSupervisor) stopMember(ctx context.Context) error {
	data, _ := k.bytes() // a missing file has no copy
	if runsFromThisFile := k.file.DataLocked() && data != nil; !runsFromThisFile {
		return EditStop(k.path)(ctx)
	}
	if preferred := finding.Faults(finding.All(otherFilesOfPod(k.path, kubelet.PodKey(data))...)); preferred != nil {
		return preferred[0] // the kubelet would undo both the stop and the next start
	}
	wasStopped, server := k.Stopped(), k.runningServer(ctx)
	if err := EditStop(k.path)(ctx); err != nil || wasStopped {
		return err
	}
	return k.markStopping(byStopHook + stopCause(server))
}

// runningServer returns a text that identifies the process behind the file's metrics URL; "" if it is unknown.
func (k kubeletSupervisor) runningServer(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	now, _ := k.file.currentSettings() // an unreadable file names no URL
	return hostfile.ReadMetrics(ctx, localURL(now.spec.MetricsURLs)).Process()
}

// stoppedServerIsReplaced reports whether the pod's file is back after the Stop hook, and another server runs.
// If that hook could not identify the server, the file alone decides.
func (k kubeletSupervisor) stoppedServerIsReplaced(ctx context.Context) bool {
	old, byHook := strings.CutPrefix(string(k.stopCause()), string(byStopHook))
	if !byHook || k.Stopped() {
		return false
	}
	return old == "" || !slices.Contains([]string{"", old}, k.runningServer(ctx))
}

// Stopped implements [hostfile.File].
func (k kubeletSupervisor) Stopped() bool {
	current := k.current()
	return current == stoppedName(k.path) || !exists(current) && exists(stoppingName(k.path))
}
