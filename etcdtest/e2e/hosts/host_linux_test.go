package hosts_test

import (
	"context"
	_ "embed"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/etcdjoin/etcdjoin/manifest"
)

//go:embed testdata/boot.sh
var bootScript string

var hostEnvironment = []string{"PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/root"}

type host struct {
	t             *testing.T
	site          *site
	number        int
	name, address string
	init          *exec.Cmd // process 1; nil if the host is off

	scheme string           // of etcd's URLs
	spec   manifest.Spec    // the installer's settings
	etcd   *clientv3.Client // nil before the first call of client

	peerScheme string // of the peer URL; "" if that is scheme

}

// bareHost boots a host on which only systemd runs.
func (s *site) bareHost() *host {
	n := len(s.hosts) + 1
	h := &host{t: s.t, site: s, number: n, name: fmt.Sprint("host", n), address: fmt.Sprint(subnet, n), scheme: "http"}
	s.hosts = append(s.hosts, h)
	s.t.Cleanup(func() {
		if s.t.Failed() && h.init != nil {
			h.printLogs()
		}
		h.closeClient()
	})
	h.powerOn()
	return h
}

// disk returns a path on the host's disk. Files below /var have the same path as on the host.
func (h *host) disk(path string) string { return filepath.Join(h.site.disks, h.name, path) }

func (h *host) powerOn() {
	h.t.Helper()
	// The process waits for its cgroups, because they become the root of its cgroup namespace.
	cmd := exec.Command("sh", "-c", `read _ && exec unshare --cgroup bash -c "$@"`, "sh",
		bootScript, "boot.sh", h.name, h.address, h.disk(""), layer(""), debianRoot)
	cmd.Dir, cmd.Env, cmd.Stderr = "/", hostEnvironment, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:   syscall.CLONE_NEWPID | syscall.CLONE_NEWNET | syscall.CLONE_NEWUTS | syscall.CLONE_NEWIPC,
		Unshareflags: syscall.CLONE_NEWNS,
		Setsid:       true,
	}
	proceed, err := cmd.StdinPipe()
	require.NoError(h.t, err)
	require.NoError(h.t, cmd.Start())
	pid := cmd.Process.Pid
	moveToNewCgroups(h.t, h.site.name+h.name, pid)
	h.site.ip("link add %s up master br0 type veth peer name eth0 address 02:00:00:00:00:%02x netns %d", h.name, h.number, pid)
	fmt.Fprintln(proceed)

	// Before systemd runs, a command would see the machine's files instead of the host's.
	h.site.await("systemd on "+h.name, func(context.Context) error {
		program, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", pid))
		require.NoError(h.t, err, "%s did not boot", h.name)
		if filepath.Base(program) != "systemd" {
			return fmt.Errorf("process 1 is %s", program)
		}
		return nil
	})
	h.init = cmd
	h.await("systemctl is-active basic.target")
	h.site.logf("%s is on", h.name)
}

// powerCut disconnects the host first, so that its peers see no closed connections.
func (h *host) powerCut() {
	h.t.Helper()
	h.site.ip("link del %s", h.name)
	require.NoError(h.t, h.init.Process.Kill())
	_ = h.init.Wait()
	h.init = nil
	h.closeClient()
	require.NoError(h.t, removeCgroups(h.site.name+h.name))
	h.site.logf("%s is off", h.name)
}

// cyclePower cuts the power of all hosts, and then boots them.
func (s *site) cyclePower() {
	s.t.Helper()
	for _, h := range s.hosts {
		h.powerCut()
	}
	for _, h := range s.hosts {
		h.powerOn()
	}
}

// wipe deletes a folder below /var, or the whole disk, of a host that is off.
func (h *host) wipe(path string) {
	h.t.Helper()
	require.DirExists(h.t, h.disk(path))
	require.NoError(h.t, os.RemoveAll(h.disk(path)))
}

// result describes a finished command.
type result struct {
	t      *testing.T
	output string // standard output and standard error
	err    error
	took   time.Duration
}

// succeeds requires the exit code 0, and output that matches all patterns.
func (r result) succeeds(patterns ...string) string {
	r.t.Helper()
	require.NoError(r.t, r.err, r.output[max(0, len(r.output)-1000):])
	return r.prints(patterns...)
}

// fails requires another exit code than 0, and output that matches all patterns.
func (r result) fails(patterns ...string) string {
	r.t.Helper()
	require.Error(r.t, r.err, "the command must fail")
	require.Less(r.t, r.took, patience, "the command must fail before its time limit")
	return r.prints(patterns...)
}

func (r result) prints(patterns ...string) string {
	r.t.Helper()
	for _, pattern := range patterns {
		require.Regexp(r.t, pattern, r.output)
	}
	return r.output
}

// exec runs a shell script on the host, without logging it.
func (h *host) exec(script, input string) result {
	ctx, cancel := context.WithTimeout(context.Background(), 2*patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, "nsenter", "--target", strconv.Itoa(h.init.Process.Pid),
		"--mount", "--net", "--pid", "--cgroup", "--uts", "--ipc", "bash", "-ec", script)
	cmd.Env, cmd.Stdin, cmd.WaitDelay = hostEnvironment, strings.NewReader(input), 10*time.Second
	began := time.Now()
	out, err := cmd.CombinedOutput()
	return result{h.t, strings.TrimSpace(string(out)), err, time.Since(began)}
}

func (h *host) execLogged(script, input string) result {
	h.site.logf("%s# %s", h.name, script)
	r := h.exec(script, input)
	if r.err != nil {
		h.site.logf("%s\n%v", r.output, r.err)
	} else if r.output != "" {
		h.site.logf("%s", r.output)
	}
	if strings.Contains(r.output, hiddenDataWarning) && !*trial {
		h.t.Errorf("%s has a correct set-up, but got the warning %q", h.name, hiddenDataWarning)
	}
	return r
}

// try runs a shell script that may fail.
func (h *host) try(script string) result { return h.execLogged(script, "") }

// run runs a shell script that must succeed, and returns its output.
func (h *host) run(script string) string {
	h.t.Helper()
	return h.try(script).succeeds()
}

// await repeats a shell script until it succeeds.
func (h *host) await(script string) {
	h.t.Helper()
	h.site.await(h.name+"# "+script, func(context.Context) error { return h.exec(script, "").err })
}

func (h *host) read(path string) string {
	h.t.Helper()
	return h.exec("cat "+path, "").succeeds() + "\n"
}

// write creates or overwrites a file. An existing file keeps its owner and mode.
func (h *host) write(path, text string) {
	h.t.Helper()
	h.exec(fmt.Sprintf("mkdir -p %s; cat >%s", filepath.Dir(path), path), text).succeeds()
}

// expand replaces $NAME, $ADDRESS and $RELEASE.
func (h *host) expand(text string) string {
	return strings.NewReplacer("$NAME", h.name, "$ADDRESS", h.address, "$RELEASE", etcdRelease).Replace(text)
}

// importImages takes a shell pattern for the names of the images.
func (h *host) importImages(names string) {
	h.t.Helper()
	h.exec("systemctl start containerd; for i in /opt/images/"+names+".tar; do ctr -n k8s.io images import $i; done", "").succeeds()
}

func (h *host) startKubelet() {
	h.t.Helper()
	h.importImages("etcd")
	h.run("systemctl -q enable --now kubelet")
	h.await("busybox wget -qO- http://127.0.0.1:10248/healthz")
}

func (h *host) printLogs() {
	h.site.logf("logs of %s:\n%s", h.name, h.exec(`set +e; {
		journalctl -qa -o cat -u kubelet | grep -v ^I | tail -n 5
		journalctl -qa -u etcd | grep -v '"level":"info"' | tail
		for log in /var/log/pods/*/etcd/*.log; do ls $log && grep -v '"level":"info"' $log | tail; done
	} 2>/dev/null | cut -c-400`, "").output)
}
