package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/examples/internal/fixture"
)

// trialScript surrounds the page's commands. It runs as process 1 of its own namespace, so /proc lists only its processes.
// Its argument is a program named etcd that does not belong to the trial, and that exits at the end of its input.
const trialScript = `ip link set lo up
coproc "$1"
other=$COPROC_PID
%s
%s
SECONDS=0
while set -- /proc/[0-9]*; [ $# -gt 2 ]; do
	[ $SECONDS -lt 60 ] || { echo "the commands have left a server running" && exit 1; }
	sleep 0.1
done
kill "$other" || { echo "the commands have stopped another etcd" && exit 1; }
`

// The commands use fixed ports, so they get a network of their own. All of their processes end with unshare.
// etcdtest/e2e/fetch runs the first block, which builds the program.
func TestCommandsOfUsagePageJoinSecondMemberAndLeaveNoServerOrFile(t *testing.T) {
	_, section, _ := strings.Cut(fixture.FromRepository(t, "docs/usage.md"), "\n## A trial on one machine\n")
	section, _, _ = strings.Cut(section, "\n## ")
	blocks := regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(section, -1)
	require.Len(t, blocks, 3)

	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Minute)
	defer cancel()
	isolated := func(args ...string) *exec.Cmd {
		flags := []string{"--net", "--pid", "--mount-proc", "--kill-child"}
		if os.Geteuid() != 0 {
			flags = append(flags, "--map-root-user")
		}
		cmd := exec.CommandContext(ctx, "unshare", slices.Concat(flags, []string{"bash", "-ec"}, args)...)
		cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		return cmd
	}
	if out, err := isolated("hash fuser; ip link set lo up").CombinedOutput(); err != nil {
		t.Skipf("needs the programs unshare, ip and fuser, and the right to create namespaces: %v: %s", err, out)
	}
	bash, err := exec.LookPath("bash")
	require.NoError(t, err)
	otherEtcd := filepath.Join(t.TempDir(), "etcd")
	require.NoError(t, os.Symlink(bash, otherEtcd))
	path := filepath.Dir(etcdtest.Binary(t, fixture.Release)) + ":" + os.Getenv("PATH")
	linkProgram(t)

	cmd := isolated(fmt.Sprintf(trialScript, blocks[1][1], blocks[2][1]), "bash", otherEtcd)
	cmd.Env = []string{"PATH=" + path} // without the caller's settings for etcd and for proxies
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
	assert.Contains(t, string(out), "joined; 0 of 2 voters may fail")
	left, err := filepath.Glob("*")
	require.NoError(t, err)
	assert.Equal(t, []string{"join"}, left)
}
