package etcdtest

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestServersDoNotInheritProxyVariables(t *testing.T) {
	Binary(t, "3.7.5") // build first, with the machine's real proxy settings
	for _, name := range []string{"HTTP_PROXY", "https_proxy", "NO_PROXY", "ALL_PROXY", "ETCD_NAME"} {
		t.Setenv(name, "of-the-test")
	}
	t.Setenv("PROXY_OF_ANOTHER_KIND", "kept")
	t.Setenv("GOMAXPROCS", "3")
	env := strings.Join(serverEnv(), "\n")
	assert.NotContains(t, env, "of-the-test")
	assert.Contains(t, env, "PROXY_OF_ANOTHER_KIND=kept")
	assert.Regexp(t, `(?s)^GOMAXPROCS=1\n.*GOMAXPROCS=3`, env, "the test's value must come last, so that it overrides the default")

	s := Start(t, 1, WithVersion("3.7.5"), WithEnv("HTTP_PROXY=http://127.0.0.1:1", "X=1")).Servers()[0]
	assert.Equal(t, []string{"HTTP_PROXY=http://127.0.0.1:1", "X=1"}, s.run.(*process).cmd.Env[len(s.run.(*process).cmd.Env)-2:])
}

func TestNoProcessOutlivesItsTest(t *testing.T) {
	t.Parallel()
	var pids []int
	var servers []*Server
	var c *Cluster
	started := t.Run("a test", func(t *testing.T) {
		c = Start(t, 1, WithVersion("3.7.5"))
		joiner := c.NewServer("joiner")
		c.AddLearner(joiner)
		require.NoError(t, joiner.Start(c.InitialCluster(joiner)))
		joiner.Pause() // the cleanup must also end a paused process
		servers = append(c.Servers(), joiner)
		for _, s := range servers {
			pids = append(pids, s.run.(*process).cmd.Process.Pid)
		}
	})
	require.True(t, started)
	for i, pid := range pids {
		assert.ErrorIs(t, syscall.Kill(pid, 0), syscall.ESRCH)
		assert.NoDirExists(t, servers[i].Dir)
		assert.ErrorContains(t, servers[i].Start(""), "the test that started the cluster has ended")
	}
	_, err := c.newServer("late", c.set.server)
	assert.ErrorContains(t, err, "the test that started the cluster has ended")
}

// orphanEnv makes the test process start a server and wait to be killed.
const orphanEnv = "ETCDTEST_ORPHAN"

func TestNoProcessOutlivesAKilledTest(t *testing.T) {
	t.Parallel()
	if os.Getenv(orphanEnv) != "" {
		s := Start(t, 1, WithVersion("3.7.5")).Servers()[0]
		fmt.Printf("pid %d\n", s.run.(*process).cmd.Process.Pid)
		time.Sleep(time.Minute) // the parent test kills this process earlier
		return
	}
	bin := Binary(t, "3.7.5")
	parent := exec.Command(os.Args[0], "-test.run=^TestNoProcessOutlivesAKilledTest$")
	parent.Env = append(os.Environ(), orphanEnv+"=1", "TMPDIR="+t.TempDir())
	out, err := parent.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, parent.Start())
	pid := 0
	for lines := bufio.NewScanner(out); pid == 0 && lines.Scan(); {
		if n, ok := strings.CutPrefix(lines.Text(), "pid "); ok {
			pid, err = strconv.Atoi(n)
			require.NoError(t, err)
		}
	}
	require.NotZero(t, pid, "the child printed no PID")
	require.NoError(t, parent.Process.Kill())
	_ = parent.Wait()
	require.Eventually(t, func() bool { return !isRunning(pid, bin) }, time.Minute, 20*time.Millisecond)
}

// isRunning reports whether pid is a live process of this binary. A zombie counts as ended, because it
// may be reaped much later.
func isRunning(pid int, bin string) bool {
	exe, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", pid))
	return err == nil && exe == bin
}
