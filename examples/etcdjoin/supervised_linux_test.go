package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/manifest"
)

// A supervisedHost runs a real etcd from a unit or from a static pod. A script replaces systemd, and a goroutine
// replaces the kubelet.
type supervisedHost struct {
	*etcdtest.Server // never started; it only reserves the ports
	t                *testing.T
	cluster          *etcdtest.Cluster
	dir              string
	file             string // the environment file or the pod
	isPod            bool

	kubelet sync.Mutex // locked while the kubelet ignores the pod
	pod     *manifest.Process
}

const systemctlScript = `#!/bin/sh
cd "$(dirname "$0")"
runs() { [ -s pid ] && [ -e "/proc/$(cat pid)/cwd" ]; }
stop() { runs && kill "$(cat pid)"; while runs; do sleep 0.05; done; }
start() { runs && return; echo >>starts; (set -a; . ./etcd.env; exec ./server >>log 2>&1 </dev/null) & echo $! >pid; }
case "$*" in
*--value*) echo "$PWD/sample.service" ;;
start*) start ;;
restart*) stop; start ;;
stop* | disable*--now*) stop ;;
esac
exit 0
`

// asUnitAndPod runs the test for both start flags. newHost returns a host on which etcd has never run.
func asUnitAndPod(t *testing.T, test func(t *testing.T, newHost func(name string) *supervisedHost)) {
	t.Parallel()
	for _, form := range []string{"unit", "pod"} {
		t.Run(form, func(t *testing.T) {
			dir, c := installCommand(t), etcdtest.Start(t, 0)
			test(t, func(name string) *supervisedHost { return newSupervisedHost(t, c, dir, name, form == "pod") })
		})
	}
}

func newSupervisedHost(t *testing.T, c *etcdtest.Cluster, commandDir, name string, isPod bool) *supervisedHost {
	h := &supervisedHost{Server: c.NewServer(name), t: t, cluster: c, dir: t.TempDir(), isPod: isPod}
	require.NoError(t, os.Symlink(filepath.Join(commandDir, "etcdjoin"), h.dir+"/etcdjoin"))
	require.NoError(t, os.Symlink(etcdtest.Binary(t, release), h.dir+"/server"))
	require.NoError(t, os.Symlink(etcdtest.Binary(t, release), h.dir+"/etcd"))
	writeFile(t, h.dir, "starts", "")
	writeFile(t, h.dir, "systemctl", systemctlScript)
	if !isPod {
		h.file = h.dir + "/etcd.env"
		h.writeSettings(h.file)
		writeFile(t, h.dir, "sample.service", fmt.Sprintf("[Service]\nEnvironmentFile=%s\nExecStart=%s/etcd\n", h.file, h.dir))
		t.Cleanup(func() { h.systemctl("stop") })
		return h
	}
	require.NoError(t, os.Mkdir(h.dir+"/pods", 0o700))
	h.file = h.dir + "/pods/etcd.yaml"
	h.writeSettings(h.dir + "/pods/.etcd.yaml.stopped")
	h.pod = &manifest.Process{Program: h.dir + "/server", Log: h.dir + "/log", StopWithin: 2 * time.Second, EndWithParent: true}
	var kubelet sync.WaitGroup
	kubelet.Go(func() { h.followPod(t.Context()) })
	t.Cleanup(func() {
		kubelet.Wait()
		assert.NoError(t, h.pod.Stop(context.Background()))
	})
	return h
}

// writeSettings writes the host's file as an administrator does. more has the form name=value.
func (h *supervisedHost) writeSettings(path string, more ...string) {
	text := ""
	if h.isPod {
		text = "apiVersion: v1\nkind: Pod\nmetadata:\n  name: sample\nspec:\n  hostNetwork: true\n" +
			"  volumes:\n  - name: data\n    hostPath:\n      path: " + h.Dir + "\n" +
			"  containers:\n  - name: etcd\n    image: registry.example/etcd:" + release + "\n" +
			"    volumeMounts:\n    - name: data\n      mountPath: " + h.Dir + "\n    command:\n    - etcd\n"
	}
	for _, setting := range append([]string{"data-dir=" + h.Dir, "listen-peer-urls=" + h.PeerURL, "listen-client-urls=" + h.ClientURL,
		"advertise-client-urls=" + h.ClientURL, "listen-metrics-urls=" + h.MetricsURL}, more...) {
		if name, value, _ := strings.Cut(setting, "="); h.isPod {
			text += "    - --" + setting + "\n"
		} else {
			text += "ETCD_" + strings.ToUpper(strings.ReplaceAll(name, "-", "_")) + "=" + value + "\n"
		}
	}
	require.NoError(h.t, os.WriteFile(path+"~", []byte(text), 0o600))
	require.NoError(h.t, os.Rename(path+"~", path))
}

var flagInPod = regexp.MustCompile(`(?m)^\s*- ["']?(--[^"'\s]+)`)

// followPod restarts etcd after each change of the pod's file, and stops it while that file is missing.
func (h *supervisedHost) followPod(ctx context.Context) {
	for running := ""; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
		if !h.kubelet.TryLock() {
			continue
		}
		if file, _ := os.ReadFile(h.file); string(file) != running {
			running = string(file)
			_ = h.pod.Stop(context.Background())
			var flags []string
			for _, match := range flagInPod.FindAllStringSubmatch(running, -1) {
				flags = append(flags, match[1])
			}
			if flags != nil {
				starts, _ := os.ReadFile(h.dir + "/starts")
				_ = os.WriteFile(h.dir+"/starts", append(starts, '\n'), 0o600)
				_ = h.pod.Start(context.Background(), flags...)
			}
		}
		h.kubelet.Unlock()
	}
}

func (h *supervisedHost) systemctl(verb string) {
	assert.NoError(h.t, exec.Command(h.dir+"/systemctl", verb).Run())
}

// foundByHand starts a first member with the settings of "kubeadm init", which have no state and no token.
func (h *supervisedHost) foundByHand() {
	_ = os.Remove(h.dir + "/pods/.etcd.yaml.stopped")
	h.writeSettings(h.file, "name="+h.Name, "initial-advertise-peer-urls="+h.PeerURL, "initial-cluster="+h.Name+"="+h.PeerURL)
	if !h.isPod {
		h.systemctl("start")
	}
	h.awaitName(h.Name)
}

// stop stops etcd as the runbook describes it.
func (h *supervisedHost) stop() {
	if !h.isPod {
		h.systemctl("stop")
		return
	}
	require.NoError(h.t, os.Rename(h.file, h.dir+"/pods/.etcd.yaml.stopped"))
	require.Eventually(h.t, func() bool { return !h.pod.Running() }, time.Minute, 20*time.Millisecond)
}

// run runs the command with this host's start flag. The endpoint is this host, unless args has --endpoints.
func (h *supervisedHost) run(args ...string) (code int, output string) {
	start := []string{"--unit", "sample"}
	if h.isPod {
		start = []string{"--manifest", h.file}
	}
	cmd := exec.CommandContext(h.t.Context(), h.dir+"/etcdjoin", append(append([]string{"--timeout=2m"}, args...), start...)...)
	cmd.Env = []string{"PATH=" + h.dir + ":" + os.Getenv("PATH"), "HOME=" + h.dir, "ETCDCTL_ENDPOINTS=" + h.ClientURL}
	out, _ := cmd.CombinedOutput()
	h.t.Logf("%s# etcdjoin %s\n%sexit code %d", h.Name, strings.Join(args, " "), out, cmd.ProcessState.ExitCode())
	return cmd.ProcessState.ExitCode(), string(out)
}

func (h *supervisedHost) succeeds(args ...string) string {
	h.t.Helper()
	code, output := h.run(args...)
	require.Zero(h.t, code)
	return output
}

// awaitName waits until this host serves a member list in which it has this name, and has saved that list.
func (h *supervisedHost) awaitName(name string) {
	h.t.Helper()
	client := h.cluster.ClientAt(h.ClientURL)
	require.EventuallyWithT(h.t, func(t *assert.CollectT) {
		ctx, cancel := context.WithTimeout(h.t.Context(), 5*time.Second)
		defer cancel()
		list, err := client.MemberList(ctx)
		require.NoError(t, err)
		var names []string
		for _, m := range list.Members {
			if m.ID == list.Header.MemberId {
				names = append(names, m.Name)
			}
		}
		data, _ := manifest.DataDir{Dir: h.Dir}.Inspect(ctx)
		for _, m := range data.Members {
			if m.ID == data.MemberID {
				names = append(names, m.Name)
			}
		}
		assert.Equal(t, []string{name, name}, names)
	}, 30*time.Second, 100*time.Millisecond)
}

// watch returns a check that etcd has kept its process, its name and, if it runs as a pod, its file.
func (h *supervisedHost) watch() (assertUndisturbed func()) {
	h.awaitName(h.Name)
	starts, file := readFile(h.t, h.dir+"/starts"), readFile(h.t, h.file)
	return func() {
		h.t.Helper()
		time.Sleep(time.Second) // the kubelet reacts later than the command returns
		now := readFile(h.t, h.file)
		if h.isPod {
			assert.Equal(h.t, file, now, "the pod was rewritten")
		}
		assert.Regexp(h.t, `(?im)name=["']?`+h.Name+`["']?$`, now, "the name in the file")
		assert.Zero(h.t, len(readFile(h.t, h.dir+"/starts"))-len(starts), "restarts of etcd")
		if !h.t.Failed() {
			h.awaitName(h.Name)
		}
	}
}
