package manifest

import (
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// A pod's data directory often is a volume, which cannot be renamed.
func TestArchiveWorksIfDataDirIsMountPoint(t *testing.T) {
	d := DataDir{Dir: tmpfs(t)}
	withData(t, Spec{DataDir: d.Dir})
	require.NoError(t, d.Archive(t.Context()))
	assert.Equal(t, cluster.DataEmpty, kind(t, d))
	assert.Len(t, treeWithoutTimestamps(t, d.Dir), 1)
}

// A mount point cannot be renamed. The WAL stays in place, so Inspect still finds the member.
func TestArchiveFailsIfWALDirIsMountPoint(t *testing.T) {
	d := DataDir{Dir: t.TempDir(), WALDir: tmpfs(t)}
	log := fixture(t, "used-3.5.16.wal.gz")
	require.NoError(t, os.WriteFile(filepath.Join(d.WALDir, filepath.Base(someWAL)), log, 0o600))
	err := d.Archive(t.Context())
	require.ErrorIs(t, err, syscall.EBUSY)
	require.ErrorContains(t, err, d.WALDir)
	assert.Equal(t, cluster.DataMember, kind(t, d))
}

func TestArchiveKeepsDataIfMountIsBelowMemberDirectory(t *testing.T) {
	d := DataDir{Dir: t.TempDir()}
	wal := filepath.Join(d.Dir, "member", "wal")
	require.NoError(t, os.MkdirAll(wal, 0o700))
	require.NoError(t, syscall.Mount(tmpfs(t), wal, "", syscall.MS_BIND, ""))
	t.Cleanup(func() { assert.NoError(t, syscall.Unmount(wal, 0)) })
	withData(t, Spec{DataDir: d.Dir})
	require.ErrorContains(t, d.Archive(t.Context()), wal+": ")
	assert.Equal(t, cluster.DataMember, kind(t, d))
}

// withoutDescriptors calls f while this process can open no file, as after a leak of connections. The test must not be parallel.
func withoutDescriptors(t *testing.T, f func()) {
	var limit syscall.Rlimit
	require.NoError(t, syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit))
	require.NoError(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Max: limit.Max}))
	defer func() { require.NoError(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &limit)) }()
	f()
}

func TestIntactDataIsCalledUnreadableIfCallerLacksDescriptors(t *testing.T) {
	d := DataDir{Dir: t.TempDir()}
	withData(t, Spec{DataDir: d.Dir})
	var info cluster.DataInfo
	withoutDescriptors(t, func() {
		info, _ = d.Inspect(t.Context())
		_, err := d.AppliedIndex(t.Context())
		assert.Regexp(t, "^cannot read the data directory", err)
	})
	err := reason.Damaged(info.Reason)
	assert.Regexp(t, "^cannot read the data directory: .*too many open files", err)
	assert.Contains(t, reason.Hint(err), "limit of open files")
}

func TestDataDirIsReadWithoutWaitingIfItsFilesAreNamedPipes(t *testing.T) {
	d := DataDir{Dir: t.TempDir()}
	for _, name := range []string{"member/snap/db", "member/wal/0000000000000000-0000000000000000.wal"} {
		path := filepath.Join(d.Dir, name)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		require.NoError(t, syscall.Mkfifo(path, 0o600))
	}
	info, err := d.Inspect(t.Context())
	require.NoError(t, err)
	assert.Contains(t, info.Reason, ErrNotRegular.Error())
	_, err = d.AppliedIndex(t.Context())
	assert.ErrorContains(t, err, ErrNotRegular.Error())
	_, err = d.Format(t.Context())
	assert.ErrorIs(t, err, ErrNotRegular)
	assert.False(t, locked(d.database()))
}

func TestArchiveKeepsLockedDataIfCallerLacksDescriptors(t *testing.T) {
	d, stop := lockedDataDir(t)
	defer stop()
	d.Release = 20 * time.Millisecond
	before := tree(t, d.Dir)
	withoutDescriptors(t, func() { assert.ErrorIs(t, d.Archive(t.Context()), syscall.EMFILE) })
	assert.Equal(t, before, tree(t, d.Dir))
}

func TestFreeSpaceOfMissingDirectoriesIsThatOfTheirParent(t *testing.T) {
	parent := t.TempDir()
	for _, walDir := range []string{"", filepath.Join(parent, "wal")} {
		data, log, err := DataDir{Dir: filepath.Join(parent, "new", "data"), WALDir: walDir}.FreeSpace(t.Context())
		require.NoError(t, err)
		assert.Positive(t, data)
		assert.EqualValues(t, -1, log)
	}
}

func TestFreeSpaceReportsSeparateDiskOfLog(t *testing.T) {
	data, log, err := DataDir{Dir: t.TempDir(), WALDir: filepath.Join(tmpfs(t), "wal")}.FreeSpace(t.Context())
	require.NoError(t, err)
	assert.EqualValues(t, 64<<10, log)
	assert.Greater(t, data, log)
}

func TestFreeSpaceFailsOnReadOnlyDisk(t *testing.T) {
	disk := tmpfs(t)
	require.NoError(t, syscall.Mount("", disk, "", syscall.MS_REMOUNT|syscall.MS_RDONLY, ""))
	_, _, err := DataDir{Dir: filepath.Join(disk, "data")}.FreeSpace(t.Context())
	assert.ErrorIs(t, err, syscall.EROFS)
}

func TestFreeSpaceFailsIfParentIsFile(t *testing.T) {
	_, _, err := DataDir{Dir: filepath.Join(dirWithFiles(t, map[string][]byte{"file": nil}), "file", "data")}.FreeSpace(t.Context())
	assert.ErrorIs(t, err, syscall.ENOTDIR)
}

func TestWriteFileKeepsOldFileIfDiskIsFull(t *testing.T) {
	path := filepath.Join(tmpfs(t), "etcd.yaml")
	touch(t, path)
	changed, err := WriteFile(path, make([]byte, 1<<20))
	require.ErrorIs(t, err, syscall.ENOSPC)
	require.EqualError(t, err, "write "+path+": no space left on device")
	assert.False(t, changed)
	assert.Equal(t, map[string]string{".": "d---------", "etcd.yaml": "old"}, tree(t, filepath.Dir(path)))
}

func TestWriteFileOnReadOnlyFileSystemFailsOnlyForChanges(t *testing.T) {
	dir := tmpfs(t)
	path := touch(t, filepath.Join(dir, "etcd.yaml"))
	require.NoError(t, syscall.Mount("tmpfs", dir, "tmpfs", syscall.MS_REMOUNT|syscall.MS_RDONLY, ""))
	changed, err := WriteFile(path, []byte("new"))
	require.ErrorIs(t, err, syscall.EROFS)
	require.EqualError(t, err, "write "+path+": read-only file system")
	assert.False(t, changed)
	assert.Equal(t, "old", read(t, path))

	changed, err = WriteFile(path, []byte("old"))
	require.NoError(t, err, "identical content must not be written")
	assert.False(t, changed)
}

// tmpfs mounts an empty file system of 64 KiB and returns its path.
func tmpfs(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=64k"); err != nil {
		t.Skipf("mounting a file system is not permitted here: %v; TestWriteFileKeepsOldFileAfterPartialWrite covers a failed write without a mount", err)
	}
	t.Cleanup(func() { assert.NoError(t, syscall.Unmount(dir, 0)) })
	return dir
}

const limitEnv = "ETCDJOIN_TEST_LIMIT"

// A file size limit makes a write fail halfway and needs no privileges. The limit applies to the whole
// process, so the test uses a child process.
func TestWriteFileKeepsOldFileAfterPartialWrite(t *testing.T) {
	path := touch(t, filepath.Join(t.TempDir(), "etcd.yaml"))
	child := exec.Command(os.Args[0], "-test.run=^TestFileSizeLimitChild$")
	child.Env = append(os.Environ(), limitEnv+"="+path)
	out, err := child.CombinedOutput()
	require.NoError(t, err, "%s", out)
	assert.Equal(t, map[string]string{".": "d---------", "etcd.yaml": "old"}, tree(t, filepath.Dir(path)))
}

// TestFileSizeLimitChild is the process that TestWriteFileKeepsOldFileAfterPartialWrite starts.
func TestFileSizeLimitChild(t *testing.T) {
	path := os.Getenv(limitEnv)
	if path == "" {
		return
	}
	signal.Ignore(syscall.SIGXFSZ)
	var own syscall.Rlimit
	require.NoError(t, syscall.Getrlimit(syscall.RLIMIT_FSIZE, &own))
	require.NoError(t, syscall.Setrlimit(syscall.RLIMIT_FSIZE, &syscall.Rlimit{Cur: 4096, Max: own.Max}))
	defer func() { assert.NoError(t, syscall.Setrlimit(syscall.RLIMIT_FSIZE, &own)) }() // coverage files exceed the limit
	changed, err := WriteFile(path, make([]byte, 1<<20))
	require.ErrorIs(t, err, syscall.EFBIG)
	require.ErrorContains(t, err, path)
	assert.False(t, changed)
}

func TestWriteFileRefusesFileOfAnotherUser(t *testing.T) {
	path := touch(t, filepath.Join(t.TempDir(), "etcd.yaml"))
	if err := os.Chown(path, os.Geteuid()+1, -1); err != nil {
		t.Skipf("chown is not permitted here: %v", err)
	}
	changed, err := WriteFile(path, []byte("new"))
	require.ErrorIs(t, err, ErrForeignOwner)
	require.EqualError(t, err, "write "+path+": refused: it belongs to another user")
	assert.False(t, changed)
	assert.Equal(t, "old", read(t, path))
}
