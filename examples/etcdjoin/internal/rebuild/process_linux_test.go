package rebuild

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/member"
)

// startHolder passes file to a process with this name, which ignores SIGTERM.
func startHolder(t *testing.T, name string, file *os.File) *exec.Cmd {
	program := filepath.Join(t.TempDir(), name)
	require.NoError(t, os.Symlink("/bin/sh", program))
	cmd := &exec.Cmd{Path: program, Args: []string{"sh", "-c", "trap '' TERM; echo; read _"}, ExtraFiles: []*os.File{file}}
	input, err := cmd.StdinPipe()
	require.NoError(t, err)
	output, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		input.Close()
		cmd.Wait()
	})
	_, err = output.Read(make([]byte, 1))
	require.NoError(t, err)
	require.NoError(t, file.Close())
	return cmd
}

func TestFindEtcdIgnoresReadersOtherProgramsAndOtherDatabases(t *testing.T) {
	h, other := newPodHost(t, "0"), newPodHost(t, "0")
	unlocked, err := os.Open(h.paths.database())
	require.NoError(t, err)
	startHolder(t, "etcd", unlocked)
	startHolder(t, "etcdutl", h.lockDatabase(t))
	holder := startHolder(t, "etcd-3.5.21", other.lockDatabase(t))

	assert.Nil(t, findEtcd(h.paths.database()))
	found := findEtcd(other.paths.database())
	require.NotNil(t, found)
	assert.Equal(t, holder.Process.Pid, found.Pid)
}

func TestEtcdThatIgnoresSIGTERMIsKilledAfterRestartOfKubelet(t *testing.T) {
	h := newPodHost(t, "0")
	etcd := startHolder(t, "etcd", h.lockDatabase(t))
	synctest.Test(t, func(t *testing.T) { _ = h.ensurePodStops(t.Context()) }) // the simulated time can pass before the exit
	require.Regexp(t, "(?s)restarting the kubelet.*SIGTERM.*SIGKILL", h.notes.String())
	assert.ErrorContains(t, etcd.Wait(), "killed")
}

func TestStopOfPodFailsIfEtcdStartsAgain(t *testing.T) {
	h := newPodHost(t, "0")
	etcd := startHolder(t, "etcd", h.lockDatabase(t))
	h.Note = func(_ member.Kind, text string) {
		if strings.Contains(text, "SIGTERM") {
			etcd.Process.Kill()
			etcd.Wait()
			h.lockDatabase(t)
		}
	}
	synctest.Test(t, func(t *testing.T) {
		assert.ErrorContains(t, h.ensurePodStops(t.Context()), "etcd has started again")
	})
}
