package manifest

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/manifest/internal/kubelet"
)

const (
	podStartsWithin = 20 * time.Second
	// mirrorPodWait is how long a kubelet waits for an API server whose etcd is down, before it starts a changed pod.
	mirrorPodWait = 34 * time.Second
)

// podExited returns the Exited hook for the pod at path. The hook reports a container that has failed again after
// a restart, and warns if the kubelet has not started or restarted the pod. It infers an exit from etcd's output, because
// the container's log shows neither an exit code nor a kill.
func podExited(path, logsDir string) func(context.Context) *cluster.ExitError {
	return func(ctx context.Context) *cluster.ExitError {
		started := hostfile.Of[hostfile.ExitedCall](ctx).StartTime
		info, statErr := os.Stat(path)
		settings, err := location{StaticPod, path}.load()
		if statErr != nil || err != nil {
			return nil //nolint:nilerr // the state of a stopped or unreadable pod is unknown
		}
		dir := kubelet.LogDir(logsDir, settings.pod.doc.Root, nameOf(settings.pod.container))
		run := kubelet.LastRun(dir)
		if run.Began.Before(info.ModTime()) { // the log is missing or empty, or belongs to an earlier pod
			// The time since the start counts too, because a restart, as at boot, keeps the file's old modification time.
			overdue := kubeletIsLate(path, min(time.Since(info.ModTime()), time.Since(started)))
			if overdue && !kubelet.IsStarting(dir, run.Restarts, podStartsWithin) && !locked(settings.dataDir().database()) {
				adviseOnKubelet(ctx, fmt.Errorf("the kubelet has not started etcd from %s: %s has no log of it", path, cmp.Or(dir, logsDir)),
					restartKubelet+fmt.Sprintf("; otherwise check that the image %s and the pod's host paths exist, and read the kubelet's log", settings.spec.Pod.Image))
			}
			return nil
		}
		if restartIsOverdue(started, run, settings) {
			adviseOnKubelet(ctx, fmt.Errorf("the kubelet has not restarted etcd from %s: after repeated exits, it waits up to five minutes", path),
				"restart the kubelet, or allow that time")
		}
		if run.Restarts == 0 { // the kubelet's first restart may still succeed
			return nil
		}
		exit := exitOf(run)
		if exit != nil && podIsOlderThan(dir, info.ModTime()) {
			if !kubeletIsLate(path, time.Since(info.ModTime())) { // the former pod can fail once more before the kubelet replaces it
				return nil
			}
			adviseOnKubelet(ctx, fmt.Errorf("the pod that has exited is older than the last change of %s, so the kubelet may still run the former pod", path),
				restartKubelet)
		}
		return exit
	}
}

// kubeletIsLate reports whether a working kubelet would have started the changed pod at path within that time.
func kubeletIsLate(path string, waited time.Duration) bool {
	return waited > podStartsWithin+mirrorPodWait || waited > podStartsWithin && !besideAPIServer(path)
}

// adviseOnKubelet warns that the kubelet has not started the current pod.
func adviseOnKubelet(ctx context.Context, problem error, hint string) {
	hostfile.Advise(ctx, reason.Within(hostfile.ErrNotStarted, problem), hint)
}

const restartKubelet = "restart the kubelet if it has not reached an API server since its start"

// podIsOlderThan reports whether the kubelet has created the pod of a container's log directory before that time.
// A changed pod gets a new directory, but a file with only a new modification time keeps its pod.
func podIsOlderThan(logDir string, at time.Time) bool {
	pod, err := os.Stat(filepath.Dir(logDir))
	return err == nil && pod.ModTime().Before(at)
}

// restartIsOverdue reports whether etcd has stayed down for podStartsWithin after the call of the Start hook.
func restartIsOverdue(started time.Time, last kubelet.Run, settings hostSettings) bool {
	if !last.Ended.Before(started) || time.Since(started) <= podStartsWithin {
		return false
	}
	database := settings.dataDir().database()
	_, err := os.Stat(database) // without the lock as evidence, etcd may be running without output
	return err == nil && !locked(database)
}

// The lines after which etcd exits with 2 and with 1.
var (
	crashOutput = regexp.MustCompile(`(?m)^(panic: |fatal error: ` + // Go's runtime
		`|flag provided but not defined|flag needs an argument|bad flag syntax|invalid (boolean )?value )`) // Go's flag package

	fatalOutput = regexp.MustCompile(`(?m)^\{"level":"(fatal|panic)"` + // zap's JSON format
		`|^\S+\t(fatal|panic)\t` + // zap's console format
		`|^\S+ \S+ C \| ` + // the default logger of etcd 3.4
		`|^exec \S+: ` + // the container runtime cannot run the program
		`|("msg":"|\.go:\d+\t)failed to (verify flags|start)` + // a lower level in both formats of zap
		`|etcdmain: error verifying flags`) // a lower level in the default logger of etcd 3.4
)

// exitOf returns how the run ended; nil if its output shows no end.
func exitOf(run kubelet.Run) *cluster.ExitError {
	exit := &cluster.ExitError{Output: run.Output, Ended: run.Ended}
	switch {
	case crashOutput.MatchString(run.Output):
		exit.Code = 2
	case fatalOutput.MatchString(run.Output):
		exit.Code = 1
	default:
		return nil
	}
	return exit
}
