package etcdtest

import (
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// smallEnv marks the child process, which mounts a small /tmp.
const smallEnv = "ETCDTEST_SMALL"

func TestServersUseVarTmpIfTmpIsSmall(t *testing.T) {
	t.Parallel()
	if os.Getenv(smallEnv) != "" {
		if err := syscall.Mount("tmpfs", "/tmp", "tmpfs", 0, "size=100m"); err != nil { // too small for etcd's WAL
			t.Skip(err)
		}
		assert.True(t, strings.HasPrefix(Start(t, 1, WithVersion("3.7.5")).Servers()[0].Dir, "/var/tmp/"))
		return
	}
	if err := syscall.Access("/var/tmp", 2); err != nil || free("/var/tmp") < 1<<30 {
		t.Skipf("/var/tmp is not writable or has less than 1 GiB free: %v", err)
	}
	if bin := Binary(t, "3.7.5"); strings.HasPrefix(bin, "/tmp/") { // the mount would hide the binary
		t.Skipf("the server binary is in /tmp: %s", bin)
	}
	child := exec.Command(os.Args[0], "-test.v", "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), smallEnv+"=1", "TMPDIR=")
	self := func(id int) []syscall.SysProcIDMap { return []syscall.SysProcIDMap{{HostID: id, Size: 1}} }
	child.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNS,
		UidMappings: self(os.Getuid()), GidMappings: self(os.Getgid()),
	}
	out, err := child.CombinedOutput()
	if _, ended := err.(*exec.ExitError); err != nil && !ended || strings.Contains(string(out), "--- SKIP") {
		t.Skipf("cannot create a private mount on this machine: %v\n%s", err, out)
	}
	require.NoError(t, err, "%s", out)
}
