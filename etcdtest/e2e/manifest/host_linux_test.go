package manifest_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
	etcdversion "github.com/etcdjoin/etcdjoin/version"
)

// The quota shows whether settings reach the server. etcd silently ignores misspelled keys in a
// config file.
const (
	quota       = "1073741824"
	quotaMetric = "etcd_server_quota_backend_bytes 1.073741824e+09\n"
)

// A host is a machine on which etcd is started from files, in one form (such as a static pod). The Server
// field only reserves ports and directories, and is never started.
type host struct {
	*etcdtest.Server
	t       *testing.T
	cluster *etcdtest.Cluster
	release kit.Release
	form    form
	spec    manifest.Spec
	file    string                                        // the path of the pod manifest, config file or unit
	hook    func(context.Context, member.StartSpec) error // the form's start hook
	start   member.StartSpec                              // from the most recent start
	notify  *net.UnixConn                                 // receives sd_notify messages
	process *process                                      // from the most recent start
}

func newHost(t *testing.T, c *etcdtest.Cluster, r kit.Release, f form) *host {
	t.Helper()
	dir := t.TempDir()
	h := &host{
		Server:  c.NewServer("joiner"),
		t:       t,
		cluster: c,
		release: r,
		form:    f,
		file:    filepath.Join(dir, "etcd.service"),
		notify:  newNotify(t),
	}
	h.spec = manifest.Spec{
		Version:             etcdversion.MustParse(r.Name),
		DataDir:             h.Dir,
		AdvertiseClientURLs: []string{h.ClientURL},
		MetricsURLs:         []string{h.MetricsURL},
		Settings:            map[string]string{"quota-backend-bytes": quota},
		Pod:                 manifest.Pod{Image: "registry.k8s.io/etcd:" + r.Name},
		Unit: manifest.Unit{
			Program:         etcdtest.Binary(t, r.Name),
			EnvironmentFile: filepath.Join(dir, "etcd.env"),
		},
	}
	h.spec.ClientTLS, h.spec.PeerTLS = tlsOf(c)
	h.hook = f.hook(h)
	t.Cleanup(h.end)
	return h
}

func tlsOf(c *etcdtest.Cluster) (client, peer manifest.TLS) {
	clientFiles, peerFiles := c.Files()
	files := func(f etcdtest.TLSFiles) manifest.TLS {
		return manifest.TLS{CertFile: f.Cert, KeyFile: f.Key, TrustedCAFile: f.CA}
	}
	return files(clientFiles), files(peerFiles)
}

// join joins the host with the start hook of its form.
func (h *host) join() (member.Result, error) {
	h.t.Helper()
	j, err := learner.NewJoiner(kit.NewClient(h.cluster), h.Name, member.Config{
		Start: func(ctx context.Context, start member.StartSpec) error {
			h.start = start
			return h.hook(ctx, start)
		},
		Exited:        func(context.Context) *cluster.ExitError { return h.process.exit() },
		DataDir:       manifest.DataDir{Dir: h.Dir},
		MetricsURL:    h.MetricsURL,
		ServerVersion: h.release.Version(),
		AcceptHazards: []string{"inconsistent-index"},        // this etcd bug affects 3.5.0 after a crash
		SkipSeal:      strings.HasSuffix(h.form.name, "pod"), // the simulated kubelet reads the file only in the Start hook
		Observe:       kit.LogEvents(h.t),
	})
	require.NoError(h.t, err)
	return j.Join(kit.Within(h.t, 5*time.Minute), h.PeerURL)
}

// assertServesAs waits until the host's etcd serves, and checks its ID, role and settings.
func (h *host) assertServesAs(id cluster.ID) {
	h.t.Helper()
	require.Eventually(h.t, func() bool { return getOK(h.MetricsURL+"/health") == nil }, 2*time.Minute, 20*time.Millisecond, "%s is not healthy", h.MetricsURL)
	cli := h.cluster.ClientFor(h.Server)
	defer cli.Close()
	status, err := cli.Status(kit.Within(h.t, 5*time.Minute), h.ClientURL)
	require.NoError(h.t, err)
	assert.Equal(h.t, id, cluster.ID(status.Header.MemberId))
	assert.False(h.t, status.IsLearner)
	assert.Equal(h.t, h.release.Version().String(), status.Version)

	assert.True(h.t, strings.Contains(h.metrics(), quotaMetric), "the server does not use the configured quota")
	h.assertRejectsOtherCA()
	if h.form.check != nil {
		h.form.check(h)
	}
}

// assertRejectsOtherCA checks that both TLS ports reject a certificate from another CA.
func (h *host) assertRejectsOtherCA() {
	h.t.Helper()
	wrong := h.cluster.WrongTLS()
	if wrong == nil {
		return
	}
	untrusted := http.Client{Transport: &http.Transport{TLSClientConfig: wrong}, Timeout: 5 * time.Second}
	for _, url := range []string{h.ClientURL, h.PeerURL} {
		resp, err := untrusted.Get(url + "/version")
		if err == nil {
			resp.Body.Close()
		}
		assert.ErrorContains(h.t, err, "tls: ", url)
	}
}

func (h *host) metrics() string {
	h.t.Helper()
	resp, err := http.Get(h.MetricsURL + "/metrics")
	require.NoError(h.t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	require.NoError(h.t, err)
	return string(text)
}

// files returns the modification time and content of each file that etcd is started from.
func (h *host) files() map[string]string {
	h.t.Helper()
	all := map[string]string{}
	entries, err := os.ReadDir(filepath.Dir(h.file))
	require.NoError(h.t, err)
	for _, e := range entries {
		info, err := e.Info()
		require.NoError(h.t, err)
		text, err := os.ReadFile(filepath.Join(filepath.Dir(h.file), e.Name()))
		require.NoError(h.t, err)
		all[e.Name()] = info.ModTime().String() + "\n" + string(text)
	}
	return all
}

func (h *host) write(text string) {
	h.t.Helper()
	_, err := manifest.WriteFile(h.file, []byte(text))
	require.NoError(h.t, err)
}

func (h *host) read() string {
	h.t.Helper()
	text, err := os.ReadFile(h.file)
	require.NoError(h.t, err)
	return string(text)
}

// run starts etcd from the files. A running server is restarted only if restart is set.
func (h *host) run(restart bool) error {
	if h.process.running() {
		if !restart {
			return nil
		}
		h.process.stop()
	}
	cmd, err := h.form.boot(h)
	if err != nil {
		return err
	}
	h.process, err = startProcess(h.t, cmd)
	return err
}

func (h *host) stop() {
	h.t.Helper()
	require.True(h.t, h.process.running(), h.process.output())
	h.process.stop()
}

// waitExit waits until the server exits.
func (h *host) waitExit() *cluster.ExitError {
	h.t.Helper()
	select {
	case <-h.process.done:
	case <-time.After(2 * time.Minute):
		require.Fail(h.t, "etcd did not exit")
	}
	return h.process.exit()
}

// end kills the server and shows its log if the test has failed.
func (h *host) end() {
	if h.process == nil {
		return
	}
	if h.t.Failed() {
		lines := strings.Split(h.process.output(), "\n")
		h.t.Logf("%s\n%s", h.process.cmd, strings.Join(lines[max(0, len(lines)-100):], "\n"))
	}
	h.process.kill()
}

// A process is an etcd that etcdtest did not start.
type process struct {
	cmd  *exec.Cmd
	log  string
	done chan struct{}
}

// startProcess starts cmd without inheriting the test's environment.
func startProcess(t *testing.T, cmd *exec.Cmd) (*process, error) {
	log, err := os.CreateTemp(t.TempDir(), "log")
	if err != nil {
		return nil, err
	}
	defer log.Close()
	p := &process{cmd: cmd, log: log.Name(), done: make(chan struct{})}
	if cmd.Env == nil {
		cmd.Env = []string{}
	}
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := onForker(cmd.Start); err != nil {
		return nil, err
	}
	go func() {
		defer close(p.done)
		_ = cmd.Wait() // process.exit reads the result from ProcessState
	}()
	return p, nil
}

// onForker calls start on a thread that lives as long as the test process: the
// kernel sends Pdeathsig when the thread that forked ends.
func onForker(start func() error) error {
	err := make(chan error)
	forker() <- func() { err <- start() }
	return <-err
}

var forker = sync.OnceValue(func() chan<- func() {
	starts := make(chan func())
	go func() {
		runtime.LockOSThread()
		for f := range starts {
			f()
		}
	}()
	return starts
})

func (p *process) running() bool {
	if p == nil {
		return false
	}
	select {
	case <-p.done:
		return false
	default:
		return true
	}
}

// stop sends SIGTERM, and SIGKILL after a timeout, like systemd and the kubelet.
func (p *process) stop() {
	_ = p.cmd.Process.Signal(syscall.SIGTERM)
	select {
	case <-p.done:
	case <-time.After(2 * time.Minute):
		p.kill()
	}
}

func (p *process) kill() {
	_ = p.cmd.Process.Kill()
	<-p.done
}

func (p *process) exit() *cluster.ExitError {
	if p.running() {
		return nil
	}
	return &cluster.ExitError{Code: p.cmd.ProcessState.ExitCode(), Output: p.output()}
}

func (p *process) output() string {
	text, err := os.ReadFile(p.log)
	if err != nil {
		return fmt.Sprint(err)
	}
	return strings.TrimSpace(string(text))
}
