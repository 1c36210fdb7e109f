package model

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

// supervisedHost is the actor's host with the ready-made hooks of a static pod. The files are real, and a
// simulated kubelet runs the in-memory server from them.
type supervisedHost struct {
	*actor
	spec     manifest.Spec
	pod      string // path of the pod's file
	database string // path of the file that a running server locks
	kubelet  kubeletKind
	began    time.Time

	given   atomic.Pointer[member.StartSpec] // argument of the last start
	started atomic.Bool                      // addAndStart has succeeded
}

// A kubeletKind says when the kubelet ignores changes of a running pod.
type kubeletKind string

const (
	prompt  kubeletKind = "prompt"  // never
	frozen  kubeletKind = "frozen"  // until thawsAfter
	kubeadm kubeletKind = "kubeadm" // while the member is a learner, because its API server needs a voter

	thawsAfter = 50 * time.Second
)

const apiServerPod = "{apiVersion: v1, kind: Pod, metadata: {name: kube-apiserver}, spec: {containers: [{name: api, image: api}]}}"

// kubeletPeriod is how often the kubelet reads the pod's file. It never coincides with the library's pauses.
const kubeletPeriod = 700*time.Millisecond + 13*time.Nanosecond

func newSupervisedHost(t *testing.T, a *actor, kubelet kubeletKind) *supervisedHost {
	t.Helper()
	h := &supervisedHost{actor: a, kubelet: kubelet, began: time.Now(), pod: filepath.Join(t.TempDir(), "etcd.yaml"),
		spec: manifest.Spec{Version: version.MustParse("3.7.3"), DataDir: t.TempDir(), Pod: manifest.Pod{Image: "registry.k8s.io/etcd:3.7.3"}}}
	h.database = filepath.Join(h.spec.DataDir, "member", "snap", "db")
	require.NoError(t, os.MkdirAll(filepath.Dir(h.database), 0o700))
	require.NoError(t, os.WriteFile(h.database, nil, 0o600))
	if kubelet == kubeadm {
		require.NoError(t, os.WriteFile(filepath.Join(filepath.Dir(h.pod), "kube-apiserver.yaml"), []byte(apiServerPod), 0o600))
	}
	return h
}

func (h *supervisedHost) ignoresChanges() bool {
	m, _ := h.st.at(h.url)
	return h.isListed() && (h.kubelet == frozen && time.Since(h.began) < thawsAfter || h.kubelet == kubeadm && m.Learner)
}

// supervise stops the server when its file changes, and starts it if the file exists.
func (h *supervisedHost) supervise(ctx context.Context, t *testing.T) {
	database, err := os.Open(h.database)
	if !assert.NoError(t, err) {
		return
	}
	for running := ""; ctx.Err() == nil; time.Sleep(kubeletPeriod) {
		data, _ := os.ReadFile(h.pod) // a missing file is no pod
		if string(data) == running || running != "" && h.ignoresChanges() {
			continue
		}
		assert.NoError(t, h.host.Stop(ctx))
		assert.NoError(t, syscall.Flock(int(database.Fd()), syscall.LOCK_UN))
		if running = string(data); running != "" {
			assert.NoError(t, syscall.Flock(int(database.Fd()), syscall.LOCK_EX))
			h.st.trace("the kubelet starts the pod: %v", h.host.Start(ctx, *h.given.Load()))
		}
	}
	assert.NoError(t, database.Close())
}

// isListed reports whether the server on this host has the data of a listed member.
func (h *supervisedHost) isListed() bool {
	data, _ := h.host.Inspect(context.Background())
	_, listed := h.st.cluster.Member(data.MemberID)
	return listed
}

// config returns the process's config with the ready-made hooks.
func (h *supervisedHost) config(p *process) member.Config {
	config, pod := p.config(), h.spec.StaticPod(h.pod)
	config.HostFile, config.Stop = pod.HostFile, pod.Stop
	config.Start = func(ctx context.Context, spec member.StartSpec) error {
		return p.hook(ctx, clustertest.OpStart, func(ctx context.Context) error {
			h.given.Store(&spec)
			return pod.Start(ctx, spec)
		})
	}
	return config
}

func (h *supervisedHost) state() hostState {
	hidden, path := h.isHidden(), h.pod
	if hidden {
		path = h.hiddenPod()
	}
	file, _ := os.ReadFile(path) // the file is missing before the first start
	m, listed := h.st.at(h.url)
	return hostState{
		hidden: hidden, file: string(file), running: h.host.Running(),
		listed: listed, started: m.Started(), voter: listed && !m.Learner,
	}
}

// hiddenPod returns the path of the pod's file during its sealing. Under kubeadm, a Restart seals it.
func (h *supervisedHost) hiddenPod() string {
	if h.kubelet == kubeadm {
		return filepath.Join(filepath.Dir(h.pod), ".etcd.yaml.stopped")
	}
	return filepath.Join(filepath.Dir(h.pod), ".etcd.yaml.sealing")
}

func (h *supervisedHost) isHidden() bool {
	_, err := os.Lstat(h.hiddenPod())
	return err == nil
}

func (h *supervisedHost) isSealed() bool {
	data, _ := os.ReadFile(h.pod) // a missing file is unsealed
	return strings.Contains(string(data), "--initial-cluster="+h.name+"="+h.url+"\n")
}

// returned checks the host after a call that needs no further call. It returns err.
func (h *supervisedHost) returned(call string, err error) error {
	if h.isHidden() {
		h.st.violated("%s returned %v, and left the pod's file hidden", call, err)
	}
	return err
}
