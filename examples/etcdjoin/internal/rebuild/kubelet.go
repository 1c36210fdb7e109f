package rebuild

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
)

// A kubelet that has not reached an API server since its start stops no static pod, and therefore starts no
// successor of that name. Each kubeadm node is in that state after it boots without etcd's quorum.
// After a restart, the kubelet starts the successor, but it leaves the old etcd running.

const (
	// podStopsWithin is the kubelet's scan interval of 20 seconds plus a pod's default grace period.
	podStopsWithin = 50 * time.Second
	// podStartsWithin is the scan interval plus the start of a container.
	podStartsWithin = 30 * time.Second
	// podReturnsWithin is the time in which a restarted kubelet replaces an ended container.
	podReturnsWithin = 15 * time.Second
	// sealStopsWithin leaves time to end etcd, within the 30 seconds for which a join keeps a learner's pod hidden.
	sealStopsWithin  = 8 * time.Second
	systemctlTimeout = 30 * time.Second

	kubeletNotice = "if the kubelet fails to stop or start etcd's pod, this command restarts the kubelet, and ends the old etcd itself"
)

func (c *Command) managesPod() bool { return c.StartFlag == "manifest" }

// restartKubelet announces and performs a restart. If that is impossible, it advises the operator.
func (c *Command) restartKubelet(ctx context.Context, problem string) {
	c.triedKubeletRestart = true
	limited, cancel := context.WithTimeout(ctx, systemctlTimeout)
	defer cancel()
	advise := func(failure string) {
		if ctx.Err() == nil { // an interrupted command waits no longer
			c.Note(member.Warned, failure+". Next: restart the kubelet while this command waits")
		}
	}
	problem += ", possibly because it has not reached an API server since its start"
	if err := exec.CommandContext(limited, "systemctl", "is-active", "kubelet").Run(); err != nil {
		advise(fmt.Sprintf("%s, and systemctl reports no active unit kubelet (%v)", problem, err))
		return
	}
	c.Note(member.Warned, problem+": restarting the kubelet")
	if err := exec.CommandContext(limited, "systemctl", "try-restart", "kubelet").Run(); err != nil {
		advise(fmt.Sprintf("systemctl try-restart kubelet: %v", err))
	}
}

// WatchPodStart returns hooks that restart the kubelet if it fails to start etcd, or to stop a learner for its seal.
// It extends the Exited hook, because that is called repeatedly after each start. A stop and the following start cause
// at most one restart.
func (c *Command) WatchPodStart(hooks member.Config) member.Config {
	dir, knowsDir := hooks.DataDir.(manifest.DataDir)
	if !c.managesPod() || !knowsDir {
		return hooks
	}
	exited, missingSince := hooks.Exited, time.Now()
	var restarted time.Time
	ensureSealStops := (&dataHost{Command: c, paths: layout{dir}}).watchSeal(hooks.HostFile)
	hooks.Exited = func(ctx context.Context) *cluster.ExitError {
		started := hostfile.Of[hostfile.ExitedCall](ctx).StartTime
		if started.IsZero() { // a join also calls the hook before the start
			return exited(ctx)
		}
		if restarted.After(started) { // otherwise the hook would at once advise another restart
			ctx = hostfile.With(ctx, func(call *hostfile.ExitedCall) { call.StartTime = restarted })
		}
		ensureSealStops(ctx)
		exit := exited(ctx)
		hasRun := layout{dir}.inUse() || exit != nil && exit.Ended.After(started)
		if hasRun || !exists(c.StartValue) { // a join hides the file while it seals the pod
			missingSince = time.Now()
		}
		if min(time.Since(missingSince), time.Since(started)) > podStartsWithin && !c.triedKubeletRestart {
			c.restartKubelet(ctx, "the kubelet has not started etcd")
			restarted = time.Now()
		}
		return exit
	}
	return hooks
}

// watchSeal returns a function for repeated calls. It ends a learner whose file a join has hidden for its seal, if the
// kubelet ignores that. The join would otherwise refuse the promotion.
func (h *dataHost) watchSeal(file hostfile.File) func(context.Context) {
	var hiddenSince time.Time
	return func(ctx context.Context) {
		if file == nil || !file.Cycling() || !h.paths.inUse() {
			hiddenSince = time.Time{}
			return
		}
		if hiddenSince = cmp.Or(hiddenSince, time.Now()); time.Since(hiddenSince) < sealStopsWithin {
			return
		}
		hiddenSince = time.Time{}
		if etcd := findEtcd(h.paths.database()); etcd != nil {
			hostfile.Warn(ctx, h.endIgnoredPod(ctx, etcd)) // the join reports a pod that keeps running
		}
	}
}

// endIgnoredPod ends the etcd of a hidden pod. It first restarts the kubelet, which would otherwise start that pod again.
func (h *dataHost) endIgnoredPod(ctx context.Context, etcd *os.Process) error {
	defer etcd.Release() //nolint:errcheck // only closes a handle
	h.restartKubelet(ctx, "the kubelet has not stopped etcd")
	return h.endEtcd(ctx, etcd)
}

// ensurePodStops ends etcd if the kubelet ignores that the pod's file is hidden.
func (h *dataHost) ensurePodStops(ctx context.Context) error {
	h.triedKubeletRestart = false
	if await(ctx, podStopsWithin, h.paths.isReleased) {
		return nil
	}
	if err := ctx.Err(); err != nil {
		return reason.Advise(fmt.Errorf("the kubelet has yet to stop etcd: %w. %s is hidden, so etcd stays down after a reboot", err, h.StartValue),
			"run the same command again, and allow it five minutes")
	}
	etcd := findEtcd(h.paths.database())
	if etcd == nil {
		h.Note(member.Warned, "cannot find a process named etcd that locks "+h.paths.database()+
			". Next: while this command waits, end the process that uses this file")
		return nil
	}
	if err := h.endIgnoredPod(ctx, etcd); err != nil {
		return err
	}
	// If another file starts this etcd, it would return on an empty data directory after the archiving.
	h.Note(member.Waiting, fmt.Sprintf("%s, to confirm that etcd stays stopped", podReturnsWithin))
	if await(ctx, podReturnsWithin, h.paths.inUse) {
		return reason.Advise(fmt.Errorf("etcd has started again although %s is hidden", h.StartValue),
			"check that --manifest names the file that starts etcd, and move copies of it out of the kubelet's directory; "+
				"then run the command again")
	}
	return ctx.Err()
}
