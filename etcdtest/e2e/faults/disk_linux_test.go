package faults_test

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/etcdtest"
)

// diskBytes is the size of a server's file system. The WAL needs two files of 64 MiB.
const diskBytes = "size=256m"

func init() {
	ownDisk = mountSmallDisk
	kinds = append(kinds, kind{name: "full disk", do: fillDisk, undo: emptyDisk})
}

// mountSmallDisk gives a server its own small file system, if the test has permission to mount one.
// The step "storm_as_root" of .ci/run fails if it finds the logged text.
func mountSmallDisk(t *testing.T, s *etcdtest.Server) {
	t.Helper()
	require.NoError(t, os.MkdirAll(s.Dir, 0o700))
	if err := syscall.Mount("tmpfs", s.Dir, "tmpfs", 0, diskBytes); err != nil {
		t.Logf("the full disk fault is disabled, because the mount failed: %v", err)
		return
	}
	t.Cleanup(func() { _ = syscall.Unmount(s.Dir, syscall.MNT_DETACH) })
}

// fillDisk fills the server's own file system, if it has one.
func fillDisk(_ *episode, s *etcdtest.Server) {
	var fs syscall.Statfs_t
	if err := syscall.Statfs(s.Dir, &fs); err != nil || fs.Type != tmpfsMagic {
		return
	}
	f, err := os.Create(filepath.Join(s.Dir, "filler"))
	if err != nil {
		return
	}
	defer f.Close()
	for chunk := make([]byte, 1<<20); !errors.Is(err, syscall.ENOSPC) && err == nil; {
		_, err = f.Write(chunk)
	}
}

const tmpfsMagic = 0x01021994

func emptyDisk(e *episode, s *etcdtest.Server) {
	_ = os.Remove(filepath.Join(s.Dir, "filler"))
	restartIfExited(e, s)
}
