package rebuild

import (
	"context"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
)

// A podHost has a pod's file, an unlocked database, and a systemctl that only records its calls.
type podHost struct {
	*dataHost
	notes strings.Builder
	calls string // path of the record
}

func newPodHost(t *testing.T, systemctlExit string) *podHost {
	dir := t.TempDir()
	h := &podHost{calls: writeFile(t, dir, "calls", "")}
	writeFile(t, dir, "systemctl", "#!/bin/sh\necho $* >>"+shellWord(h.calls)+"\nexit "+systemctlExit+"\n")
	t.Setenv("PATH", dir)
	require.NoError(t, os.MkdirAll(dir+"/member/snap", 0o700))
	writeFile(t, dir, "member/snap/db", "")
	h.dataHost = &dataHost{paths: layout{manifest.DataDir{Dir: dir}}, Command: &Command{
		StartFlag: "manifest", StartValue: writeFile(t, dir, "etcd.yaml", ""),
		Note: func(_ member.Kind, text string) { h.notes.WriteString(text + "\n") },
	}}
	return h
}

func (h *podHost) lockDatabase(t *testing.T) *os.File {
	file, err := os.Open(h.paths.database())
	require.NoError(t, err)
	t.Cleanup(func() { file.Close() })
	require.True(t, tryLock(file))
	return file
}

// watchStart calls the Exited hook for two minutes, and calls change shortly before the kubelet's time ends.
func (h *podHost) watchStart(t *testing.T, change func()) {
	synctest.Test(t, func(t *testing.T) {
		hooks := h.WatchPodStart(member.Config{DataDir: h.paths.DataDir, Exited: func(context.Context) *cluster.ExitError { return nil }})
		time.Sleep(time.Hour) // the time before the start is ignored
		hooks.Exited(t.Context())
		for began := time.Now(); time.Since(began) < 2*time.Minute; time.Sleep(time.Second) {
			if time.Since(began) == podStartsWithin-time.Second {
				change()
			}
			hooks.Exited(hostfile.With(t.Context(), func(call *hostfile.ExitedCall) { call.StartTime = began }))
		}
	})
}

func TestKubeletIsRestartedOnceIfPodDoesNotStart(t *testing.T) {
	h := newPodHost(t, "0")
	h.watchStart(t, func() {})
	assert.Equal(t, "is-active kubelet\ntry-restart kubelet\n", readFile(t, h.calls))
}

func TestKubeletWithoutUnitCausesAdvice(t *testing.T) {
	h := newPodHost(t, "4")
	h.watchStart(t, func() {})
	assert.Equal(t, "is-active kubelet\n", readFile(t, h.calls))
	assert.Contains(t, h.notes.String(), "Next: restart the kubelet while this command waits")
}

func TestKubeletIsKeptIfPodStartsLateOrIsHidden(t *testing.T) {
	late := newPodHost(t, "0")
	late.watchStart(t, func() { late.lockDatabase(t) })
	assert.Empty(t, readFile(t, late.calls))

	hidden := newPodHost(t, "0")
	hidden.watchStart(t, func() { os.Remove(hidden.StartValue) })
	assert.Empty(t, readFile(t, hidden.calls))
}

func TestKubeletIsKeptIfPodStopsLateOrOtherProgramLocksDatabase(t *testing.T) {
	for locked, notes := range map[time.Duration]string{podStopsWithin - time.Second: "^$", time.Hour: "^cannot find a process named etcd"} {
		h := newPodHost(t, "0")
		synctest.Test(t, func(t *testing.T) {
			lock := h.lockDatabase(t)
			defer time.AfterFunc(locked, func() { lock.Close() }).Stop()
			require.NoError(t, h.ensurePodStops(t.Context()))
		})
		assert.Regexp(t, notes, h.notes.String())
		assert.Empty(t, readFile(t, h.calls))
	}
}

func TestRestartedKubeletGetsTimeBeforeNextWarning(t *testing.T) {
	h := newPodHost(t, "0")
	synctest.Test(t, func(t *testing.T) {
		var waited time.Duration
		hooks := h.WatchPodStart(member.Config{DataDir: h.paths.DataDir, Exited: func(ctx context.Context) *cluster.ExitError {
			waited = time.Since(hostfile.Of[hostfile.ExitedCall](ctx).StartTime)
			return nil
		}})
		ctx := hostfile.With(t.Context(), func(call *hostfile.ExitedCall) { call.StartTime = time.Now() })
		for _, pause := range []time.Duration{time.Minute, time.Second} {
			time.Sleep(pause)
			hooks.Exited(ctx)
			assert.Equal(t, pause, waited)
		}
	})
}

func TestDeadlineDuringStopOfPodReportsHiddenFile(t *testing.T) {
	h := newPodHost(t, "0")
	h.lockDatabase(t)
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), podStopsWithin/2)
		defer cancel()
		err := h.ensurePodStops(ctx)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		assert.ErrorContains(t, err, "etcd.yaml is hidden")
	})
	assert.Empty(t, readFile(t, h.calls))
}

func TestInterruptedRestartOfKubeletGivesNoAdvice(t *testing.T) {
	h := newPodHost(t, "0")
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	h.restartKubelet(ctx, "the kubelet has not stopped etcd")
	assert.Empty(t, h.notes.String())
}
