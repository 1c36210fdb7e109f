package unusual_test

import (
	"context"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
)

const (
	// roleVariable is empty in the test, and otherwise "site" or "program".
	roleVariable = "ETCDJOIN_UNUSUAL_ROLE"
	// The site shows its files under this path, because a user without root may have no access to the real paths.
	siteDir       = "/mnt"
	etcdBinary    = siteDir + "/etcd"
	programBinary = siteDir + "/program"
)

func TestMain(m *testing.M) {
	switch os.Getenv(roleVariable) {
	case "program":
		programMain()
	case "site":
		m.Run()
	default:
		kit.Main(m)
	}
}

func TestEveryCallSucceedsWithoutNeedlessWarningOnUnusualHosts(t *testing.T) {
	level.Need(t, level.Large)
	for _, r := range table {
		t.Run(r.name, func(t *testing.T) {
			if os.Getenv(roleVariable) == "site" {
				newSite(t, r).live()
				return
			}
			t.Parallel()
			skipUnlessMachineAllows(t, "Linux namespaces, iproute2 and util-linux", "mount -t proc proc /proc; ip link add v0 type veth")
			if r.needs != (requirement{}) {
				skipUnlessMachineAllows(t, r.needs.what, r.needs.script)
			}
			runSite(t)
		})
	}
}

func skipUnlessMachineAllows(t *testing.T, what, script string) {
	if out, err := isolated(t.Context(), script).CombinedOutput(); err != nil {
		t.Skipf("needs %s: %v: %s", what, err, out)
	}
}

// runSite runs the current test again, as the site.
func runSite(t *testing.T) {
	const script = `touch "$1/etcd" "$1/program"; chmod 755 "$1"
		mount --bind "$2" "$1/etcd"
		mount --bind "$3" "$1/program"
		mount --rbind "$1" ` + siteDir + `
		mount -t proc proc /proc
		exec ` + programBinary + ` -test.v -test.run="$4"`
	self, err := os.Executable()
	require.NoError(t, err)
	pattern := "^" + strings.ReplaceAll(regexp.QuoteMeta(t.Name()), "/", "$/^") + "$"
	site := isolated(t.Context(), script, t.TempDir(), etcdtest.Binary(t, kit.NewestRelease), self, pattern)
	site.Env = append(site.Env, roleVariable+"=site", "ETCDJOIN_TESTS=large")
	out, err := site.CombinedOutput()
	if err != nil || !strings.Contains(string(out), "--- PASS: "+t.Name()+" ") {
		t.Errorf("the life cycle failed (%v):\n%s", err, failuresIn(string(out)))
	}
	t.Logf("the site's log:\n%s", out)
}

// failuresIn returns the lines of a site's log that name the failed calls and the needless warnings.
func failuresIn(log string) string {
	return strings.Join(regexp.MustCompile(failureMark+".*").FindAllString(log, -1), "\n")
}

// isolated returns a command that runs a script as root and as process 1 of new namespaces. When that process ends,
// the kernel ends all processes that it has started.
func isolated(ctx context.Context, script string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "sh", append([]string{"-ec", script, "sh"}, args...)...)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH") + ":/usr/sbin:/sbin", "GOGC=" + os.Getenv("GOGC")}
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:   syscall.CLONE_NEWPID | syscall.CLONE_NEWNET,
		Unshareflags: syscall.CLONE_NEWNS, // also makes all mounts private
		Pdeathsig:    syscall.SIGKILL,
	}
	if os.Geteuid() != 0 {
		cmd.SysProcAttr.Cloneflags |= syscall.CLONE_NEWUSER
		cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{HostID: os.Geteuid(), Size: 1}}
		cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getegid(), Size: 1}}
	}
	return cmd
}
