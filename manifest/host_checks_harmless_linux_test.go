package manifest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/atomicfile"
	joins "github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/manifest/internal/address"
	"github.com/etcdjoin/etcdjoin/manifest/internal/datadir"
	"github.com/etcdjoin/etcdjoin/member"
)

// These tests show that a check of the host neither kills nor blocks its caller.

const ownMountsEnv = "ETCDJOIN_TEST_OWN_MOUNTS"

// withOwnMounts runs test in a child process with its own mount namespace. The child's timeout shows where it blocks.
func withOwnMounts(t *testing.T, test func()) {
	if os.Getenv(ownMountsEnv) != "" {
		test()
		return
	}
	child := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$", "-test.timeout=1m", "-test.v")
	child.Env = append(os.Environ(), ownMountsEnv+"=1")
	child.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
	output, err := child.CombinedOutput()
	if child.Process == nil {
		t.Skipf("a mount namespace is not permitted here: %v", err)
	}
	require.NoError(t, err, "%s", output)
	if bytes.Contains(output, []byte("--- SKIP")) {
		t.Skipf("%s", output)
	}
}

// mountHung mounts a FUSE file system without a server at dir. Like a hard NFS mount whose server is down, it blocks each access.
func mountHung(t *testing.T, dir string) string {
	fd, err := syscall.Open("/dev/fuse", syscall.O_RDWR|syscall.O_CLOEXEC, 0)
	if err != nil {
		t.Skipf("this machine has no FUSE: %v", err)
	}
	require.NoError(t, syscall.Mount("hung", dir, "fuse", 0, fmt.Sprintf("fd=%d,rootmode=40000,user_id=0,group_id=0", fd)))
	t.Cleanup(func() {
		assert.NoError(t, syscall.Close(fd)) // ends each blocked access
		assert.NoError(t, syscall.Unmount(dir, syscall.MNT_DETACH))
	})
	return dir
}

// filterCall adds a seccomp filter for one system call, as systemd does for SystemCallFilter=.
func filterCall(t *testing.T, call, action uint32) {
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS},
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: call, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: action},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	_, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, unix.SECCOMP_FILTER_FLAG_TSYNC, uintptr(unsafe.Pointer(&program)))
	require.Zero(t, errno)
}

// systemd mounts a directory on itself for StateDirectory= under ProtectSystem=strict.
func TestJoinSucceedsUnderFilterThatKillsAtOpenTree(t *testing.T) {
	withOwnMounts(t, func() {
		v := newCoveredVoter(t, "unit", ".")
		v.writeCurrentData()
		v.mount(v.point)
		filterCall(t, unix.SYS_OPEN_TREE, unix.SECCOMP_RET_KILL_PROCESS) // as for @system-service before systemd 258
		warned, err := v.join()
		require.NoError(t, err)
		assert.Empty(t, warned)
	})
}

// SystemCallFilter=~@privileged has that effect.
func TestEditOfOwnFileSucceedsUnderFilterThatKillsAtChown(t *testing.T) {
	withOwnMounts(t, func() {
		path := touch(t, filepath.Join(t.TempDir(), "etcd.yml"))
		filterCall(t, unix.SYS_FCHOWN, unix.SECCOMP_RET_KILL_PROCESS)
		_, err := atomicfile.Write(path, []byte("new"), keepMode)
		require.NoError(t, err)
		assert.Equal(t, "new", read(t, path))
	})
}

func TestEditWithoutChownFailsOnlyIfEtcdMayNeedGroupOfFile(t *testing.T) {
	withOwnMounts(t, func() {
		const etcdGroup = 123
		files := map[os.FileMode]string{0o640: "", 0o664: "", 0o600: ""}
		for mode := range files {
			files[mode] = touch(t, filepath.Join(t.TempDir(), "etcd.yml"))
			require.NoError(t, errors.Join(os.Chown(files[mode], -1, etcdGroup), os.Chmod(files[mode], mode)))
		}
		filterCall(t, unix.SYS_FCHOWN, unix.SECCOMP_RET_ERRNO|uint32(unix.EPERM))

		_, err := atomicfile.Write(files[0o640], []byte("new"), keepMode)
		require.ErrorIs(t, err, unix.EPERM)
		assert.ErrorContains(t, err, "cannot keep its owner 0 and its group 123")
		assert.Equal(t, "old", read(t, files[0o640]))
		for before, after := range map[os.FileMode]os.FileMode{0o664: 0o644, 0o600: 0o600} {
			_, err := atomicfile.Write(files[before], []byte("new"), keepMode)
			require.NoError(t, err)
			info, err := os.Stat(files[before])
			require.NoError(t, err)
			assert.Equal(t, after, info.Mode().Perm())
		}
	})
}

// RestrictAddressFamilies= can forbid the netlink socket that lists the addresses.
func TestHostFindsItsAddressWithoutListingInterfaces(t *testing.T) {
	withOwnMounts(t, func() {
		filterCall(t, unix.SYS_SENDTO, unix.SECCOMP_RET_ERRNO|uint32(unix.EAFNOSUPPORT))
		require.False(t, address.IsOwn("127.0.0.1"))
		for host, want := range map[string]bool{"127.0.0.1": true, "192.0.2.1": false, "0.0.0.0": false, "localhost": false} {
			assert.Equal(t, want, address.CanBind(host), host)
		}
	})
}

func TestJoinFindsOnlyDataDiskInFstabBesideHungMount(t *testing.T) {
	withOwnMounts(t, func() {
		v, hung, links := newCoveredVoter(t, "unit", "etcd"), mountHung(t, t.TempDir()), t.TempDir()
		v.writeCurrentData()
		require.NoError(t, os.Symlink(hung, links+"/backup"))
		require.NoError(t, os.Symlink(v.point, links+"/disk"))
		datadir.Fstab = filepath.Join(t.TempDir(), "fstab")
		unrelated := fmt.Sprintf("backup:/a %[1]s nfs nofail\nbackup:/b %[1]s/b nfs nofail\nbackup:/c %[2]s/backup/c nfs nofail\n%[1]s/d /d none bind,nofail\n", hung, links)

		require.NoError(t, os.WriteFile(datadir.Fstab, []byte(unrelated), 0o600))
		warned, err := v.join()
		require.NoError(t, err)
		assert.Empty(t, warned)

		require.NoError(t, os.WriteFile(datadir.Fstab, []byte(unrelated+"/dev/null "+links+"/disk ext4 nofail\n"), 0o600))
		_, err = v.join()
		require.ErrorContains(t, err, "runs without the disk that /etc/fstab mounts at "+v.point)
	})
}

func TestSealSucceedsIfOtherProcessesHaveFilesOnHungMount(t *testing.T) {
	withOwnMounts(t, func() {
		spec, dir, hung := hookSpec(t), t.TempDir(), mountHung(t, t.TempDir())
		lockDatabase(t, spec)()
		for _, name := range []string{"backup", "etcd"} { // that etcd belongs to another cluster
			runProgramWithOpenFile(t, name, dir, hung, unix.O_PATH, "--config-file="+hung+"/config", "--initial-cluster=a=http://a:2380")
		}
		require.NoError(t, sealRunningVoter(t, spec, renderedHosts["config file"](spec, dir+"/etcd.yaml", func(bool) {})))
		require.NoError(t, sealRunningVoter(t, spec, spec.StaticPod(dir+"/pod.yaml")))
	})
}

func TestJoinFindsOnlySecondUnitOfEtcdBesideUnitsOnHungMount(t *testing.T) {
	withOwnMounts(t, func() {
		hung, own := mountHung(t, t.TempDir()), installedUnit("", installedFlags)
		d := unitDeployment(hooksUnit, own, "", "etc/etcd3.service", own)
		d.files["etc/backup.service"] = "[Service]\nEnvironmentFile=-" + hung + "/env\nExecStart=/missing/etcdctl snapshot save\n"
		d.files["etc/sync.service"] = "[Service]\nBindPaths=-" + hung + ":/etcd\nExecStart=/missing/rsync\n"
		d.files["etc/events.service"] = "[Service]\nExecStart=/missing/etcd --config-file=" + hung + "/events.yaml\n"
		onDeployedHost(t, d, func(h *deployedHost) {
			require.NoError(t, os.Symlink(hung+"/shop.service", h.at("etc/shop.service")))
			require.NoError(t, os.Symlink(hung+"/shop.service", h.at("etc/store.service")))
			h.enable("etcd.service", "backup.service", "sync.service", "events.service", "shop.service", "store.service")
			for _, verb := range []string{"boot", "restart"} {
				require.NoError(t, h.call(verb, "ExistingUnit"), verb)
			}
			require.NoError(t, h.call("boot", "Systemd"))

			h.enable("etcd3.service")
			assert.ErrorContains(t, h.call("join", "ExistingUnit"), alsoStartsEtcd)
		})
	})
}

func TestMayAddEndsWithContextIfOwnFileIsOnHungMount(t *testing.T) {
	withOwnMounts(t, func() {
		dir := t.TempDir()
		config := renderedHosts["config file"](hookSpec(t), dir+"/etcd.yaml", func(bool) {})
		mountHung(t, dir)
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		require.ErrorIs(t, config.MayAdd(ctx, joiner), context.DeadlineExceeded)
	})
}

func TestCallsEndWithContextIfOwnFileIsOnHungMount(t *testing.T) {
	withOwnMounts(t, func() {
		dir, c := t.TempDir(), clustertest.NewInstant(firstInstalledURL, ownInstalledURL, thirdInstalledURL)
		config := hookSpec(t).ConfigFile(dir+"/etcd.yaml", func(context.Context, bool) error { return nil }, func(context.Context) error { return nil })
		config.DataDir, config.MetricsURL = c.Host(ownInstalledURL), ""
		j, err := joins.NewJoiner(c, "cp-2", config)
		require.NoError(t, err)
		mountHung(t, dir)
		for name, call := range map[string]func(context.Context) error{
			"Join":    func(ctx context.Context) error { _, err := j.Join(ctx, ownInstalledURL); return err },
			"Restart": func(ctx context.Context) error { _, err := j.Restart(ctx, ownInstalledURL); return err },
			"Ensure": func(ctx context.Context) error {
				_, err := Founding{Name: "cp-2", PeerURLs: []string{ownInstalledURL}}.Ensure(ctx, config)
				return err
			},
			"Leave": func(ctx context.Context) error { return member.Leave(ctx, c, c.Members()[1].ID, config) },
		} {
			ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
			assert.ErrorIs(t, call(ctx), context.DeadlineExceeded, name)
			cancel()
		}
	})
}
