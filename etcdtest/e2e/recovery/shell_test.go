package recovery_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
)

// tools is the source of a program that acts as etcdctl or "etcdutl snapshot", depending on its file
// name. One binary in the server's module shares the server's compiled packages and is linked once.
const tools = `package main

import (
	"os"
	"path/filepath"

	"github.com/spf13/cobra"
	"go.etcd.io/etcd/etcdctl/v3/ctlv3"
	"go.etcd.io/etcd/etcdutl/v3/etcdutl"
)

func main() {
	if filepath.Base(os.Args[0]) == "etcdctl" {
		ctlv3.MustStart()
		return
	}
	root := &cobra.Command{Use: "etcdutl"}
	root.PersistentFlags().StringVarP(&etcdutl.OutputFormat, "write-out", "w", "simple", "")
	root.AddCommand(etcdutl.NewSnapshotCommand())
	if root.Execute() != nil {
		os.Exit(1)
	}
}
`

func runbook(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile("../../../docs/runbook.md")
	require.NoError(t, err)
	return strings.ReplaceAll(string(text), "\r\n", "\n")
}

// procedure returns the block of commands with this name in the runbook.
func procedure(t *testing.T, name string) string {
	t.Helper()
	match := regexp.MustCompile("(?s)<!-- procedure: " + name + " -->\\s*```sh\n(.*?)```").FindStringSubmatch(runbook(t))
	require.NotNil(t, match, "the runbook has no procedure %s", name)
	return match[1]
}

// quoted returns command after checking that the runbook quotes exactly this text.
func quoted(t *testing.T, command string) string {
	t.Helper()
	require.True(t, strings.Contains(runbook(t), "`"+command+"`"), "the runbook does not quote %s", command)
	return command
}

// run runs a script with the runbook's variables for this host and returns its output.
func (h *host) run(script string, env ...string) string {
	h.t.Helper()
	bin, program := h.t.TempDir(), etcdtest.Program(h.t, toolsRelease, tools)
	for name, target := range map[string]string{"etcd": h.process.Program, "etcdctl": program, "etcdutl": program} {
		require.NoError(h.t, os.Symlink(target, filepath.Join(bin, name)))
	}
	cmd := exec.CommandContext(kit.Within(h.t, waitTimeout), "sh", "-euc", script)
	cmd.Dir = bin
	cmd.Env = append([]string{
		"PATH=" + bin + ":" + os.Getenv("PATH"), "NAME=" + h.name, "PEER_URL=" + h.address.PeerURL, "DATA_DIR=" + h.dir,
		"SNAPSHOT=" + h.hosts[0].file + ".snapshot", "ETCDCTL_ENDPOINTS=" + h.address.ClientURL,
		"ETCDCTL_DIAL_TIMEOUT=30s", "ETCDCTL_COMMAND_TIMEOUT=30s",
	}, env...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	out, err := cmd.CombinedOutput()
	require.NoError(h.t, err, "%s\n%s", script, out)
	return string(out)
}

// saveSnapshot saves a snapshot and then writes keys that a restore loses.
func (h *host) saveSnapshot() {
	h.t.Helper()
	h.run(quoted(h.t, `etcdctl snapshot save "$SNAPSHOT"`))
	saved := h.keys
	h.write(40, h.hosts...)
	h.keys = saved
}
