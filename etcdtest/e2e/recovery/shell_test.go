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

	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/etcdtools"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
)

// runbook returns the runbook, followed by its page on recovery.
func runbook(t *testing.T) string {
	t.Helper()
	var text []byte
	for _, name := range []string{"runbook.md", "procedures/recovery.md"} {
		page, err := os.ReadFile("../../../docs/" + name)
		require.NoError(t, err)
		text = append(text, page...)
	}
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
	bin := h.t.TempDir()
	for name, target := range map[string]string{"etcdctl": etcdtools.Etcdctl(h.t, toolsRelease), "etcdutl": etcdtools.Restorer(h.t, toolsRelease)} {
		require.NoError(h.t, os.Symlink(target, filepath.Join(bin, name)))
	}
	cmd := exec.CommandContext(kit.Within(h.t, waitTimeout), "sh", "-euc", script)
	cmd.Dir = bin
	cmd.Env = append([]string{
		"PATH=" + bin + ":" + os.Getenv("PATH"), "NAME=" + h.name, "PEER_URL=" + h.address.PeerURL, "DATA_DIR=" + h.dir,
		"SNAPSHOT=" + h.snapshot(), "ETCDCTL_ENDPOINTS=" + h.address.ClientURL,
		"ETCDCTL_DIAL_TIMEOUT=30s", "ETCDCTL_COMMAND_TIMEOUT=30s",
	}, env...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	out, err := cmd.CombinedOutput()
	require.NoError(h.t, err, "%s\n%s", script, out)
	return string(out)
}

func (s *site) snapshot() string { return s.hosts[0].file + ".snapshot" }

// saveSnapshot saves a snapshot and then writes keys that a restore loses.
func (h *host) saveSnapshot() {
	h.t.Helper()
	h.run(quoted(h.t, `etcdctl snapshot save "$SNAPSHOT"`))
	saved := h.keys
	h.write(40, h.hosts...)
	h.keys = saved
}
