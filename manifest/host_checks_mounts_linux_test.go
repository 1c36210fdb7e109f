package manifest

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/manifest/internal/datadir"
	"github.com/etcdjoin/etcdjoin/member"
)

// A coveredVoter is a voter whose data disk can be mounted over other data.
type coveredVoter struct {
	t      *testing.T
	spec   Spec
	start  member.StartSpec
	config member.Config
	point  string // the mount point
}

// newCoveredVoter returns a voter whose disk is not mounted yet. Its data directory is dataDir within the mount point.
func newCoveredVoter(t *testing.T, kind, dataDir string) *coveredVoter {
	v := &coveredVoter{t: t, spec: hookSpec(t), start: startOf(""), point: t.TempDir()}
	v.start.Restart, v.start.InitialCluster = true, onlySelf(v.start)
	v.spec.DataDir = filepath.Join(v.point, dataDir)
	v.config = renderedHosts[kind](v.spec, filepath.Join(t.TempDir(), "etcd.yaml"), func(bool) {})
	return v
}

// mount mounts source, or an empty disk if that is "", and returns the function that unmounts it.
func (v *coveredVoter) mount(source string) (unmount func()) {
	var flags uintptr
	if source != "" {
		flags = syscall.MS_BIND
	}
	if err := syscall.Mount(cmp.Or(source, "tmpfs"), v.point, "tmpfs", flags, ""); err != nil {
		v.t.Skipf("mounting a file system is not permitted here: %v", err)
	}
	point := v.point // a test can change it
	unmount = sync.OnceFunc(func() { assert.NoError(v.t, syscall.Unmount(point, 0)) })
	v.t.Cleanup(unmount)
	return unmount
}

func (v *coveredVoter) writeDatabase(name string) {
	require.NoError(v.t, os.MkdirAll(filepath.Dir(v.spec.dataDir().database()), 0o700))
	require.NoError(v.t, os.WriteFile(v.spec.dataDir().database(), fixture(v.t, name), 0o600))
}

func (v *coveredVoter) writeCurrentData() {
	withData(v.t, v.spec)
	v.writeDatabase("used-3.5.16.db.gz")
}

func (v *coveredVoter) writeOlderData() {
	v.writeCurrentData()
	index, err := v.spec.dataDir().AppliedIndex(v.t.Context())
	require.NoError(v.t, err)
	record := func(index uint64) []byte { return binary.BigEndian.AppendUint64([]byte("consistent_index"), index) }
	older := bytes.ReplaceAll(fixture(v.t, "used-3.5.16.db.gz"), record(index), record(index-1))
	require.NoError(v.t, os.WriteFile(v.spec.dataDir().database(), older, 0o600))
}

// writeOtherCluster writes the data of a cluster of one, with the given fixture as its database.
func (v *coveredVoter) writeOtherCluster(database string) {
	writeFoundersLog(v.t, v.spec.DataDir, "")
	v.writeDatabase(database)
}

// join makes the calls of a join that starts this voter, and returns their warnings and their first error.
func (v *coveredVoter) join() (warned string, err error) {
	warned = warningsDuring(v.t, func(ctx context.Context) {
		if err = v.config.Start(ctx, v.start); err == nil {
			defer lockDatabase(v.t, v.spec)()
			err = v.config.HostFile.Seal(ctx, memberOf(v.start), hostfile.KeepRunning)
		}
	})
	return warned, err
}

func TestJoinArchivesDataBelowMountIfThatLosesNoWrite(t *testing.T) {
	for name, writeHidden := range map[string]func(*coveredVoter){
		"an older copy":     (*coveredVoter).writeOlderData,
		"an equal copy":     (*coveredVoter).writeCurrentData,
		"an unused cluster": func(v *coveredVoter) { v.writeOtherCluster("refused-3.5.16.db.gz") },
	} {
		for hooks := range renderedHosts {
			for _, dataDir := range []string{".", "etcd/default"} {
				v := newCoveredVoter(t, hooks, dataDir)
				writeHidden(v)
				before := treeWithoutTimestamps(t, v.spec.DataDir)
				unmount := v.mount("")
				v.writeCurrentData()

				warned, err := v.join()
				require.NoError(t, err, name)
				assert.Contains(t, warned, "the old data below the mount at "+v.point+" was archived", name)
				assert.Equal(t, cluster.DataMember, kind(t, v.spec.dataDir()), name)
				warned, err = v.join()
				require.NoError(t, err, name)
				assert.Empty(t, warned, name)

				unmount()
				assert.Equal(t, cluster.DataEmpty, kind(t, v.spec.dataDir()), name)
				assert.Len(t, treeWithoutTimestamps(t, v.spec.DataDir), len(before), "no file is deleted")
			}
		}
	}
}

func TestJoinKeepsUsedClusterBelowMountAndWarns(t *testing.T) {
	v := newCoveredVoter(t, "unit", ".")
	v.writeOtherCluster("used-3.5.16.db.gz")
	unmount := v.mount("")
	v.writeCurrentData()
	warned, err := v.join()
	require.NoError(t, err)
	assert.Contains(t, warned, "hides data of cluster")
	unmount()
	assert.Equal(t, cluster.DataMember, kind(t, v.spec.dataDir()))
}

// The disk was retired, and has been mounted again.
func TestVoterIsNotStartedOrStoppedIfMountHidesNewerCopy(t *testing.T) {
	const newer = "hides a newer copy"
	v := newCoveredVoter(t, "unit", ".")
	v.writeCurrentData()
	require.NoError(t, v.config.Start(t.Context(), v.start))
	unmount := v.mount("")
	v.writeOlderData()

	besideQuorum := hostfile.With(t.Context(), func(c *hostfile.StartCall) { c.HasQuorum = true })
	require.ErrorContains(t, v.config.Start(besideQuorum, v.start), newer)
	restart := hostfile.With(t.Context(), func(c *hostfile.Call) { c.InRestart = true })
	require.ErrorContains(t, v.config.HostFile.CheckRestart(restart, hostfile.StartSpec(v.start), false), newer)
	err := v.config.HostFile.Seal(t.Context(), memberOf(v.start), hostfile.KeepRunning)
	require.ErrorIs(t, err, hostfile.ErrUnsafeStart)
	require.ErrorContains(t, err, newer)

	unmount()
	_, err = v.join()
	require.NoError(t, err, "the hidden copy is intact")
}

func TestVoterThatQuorumMayNeedStaysStoppedWhileMountHidesNewerCopy(t *testing.T) {
	v := newCoveredVoter(t, "unit", ".")
	started := false
	v.config = renderedHosts["unit"](v.spec, filepath.Join(t.TempDir(), "etcd.yaml"), func(bool) { started = true })
	v.writeCurrentData()
	unmount := v.mount("")
	v.writeOlderData()

	require.ErrorContains(t, v.config.Start(t.Context(), v.start), "hides a newer copy")
	assert.False(t, started)

	unmount()
	require.NoError(t, v.config.Start(t.Context(), v.start))
	assert.True(t, started)
}

func TestVoterStaysStoppedIfMountHidesNewerCopyInDirectoryOfItsKeptFiles(t *testing.T) {
	v := newCoveredVoter(t, "config file", ".")
	v.writeCurrentData()
	require.NoError(t, v.config.Start(t.Context(), v.start))
	v.mount("")
	v.writeOlderData()

	v.spec.DataDir = t.TempDir()
	outdated := renderedHosts["config file"](v.spec, v.config.HostFile.(*hostFile).path, func(bool) { t.Error("etcd was started") })
	_, _, err := startByJoin(t, outdated, v.start)
	require.ErrorContains(t, err, "hides a newer copy")
}

// An endingContext is cancelled after its method Err has been called a number of times.
type endingContext struct {
	context.Context
	callsLeft int
}

func (c *endingContext) Err() error {
	if c.callsLeft--; c.callsLeft < 0 {
		return context.Canceled
	}
	return nil
}

func TestNewerCopyBelowMountIsKeptWheneverContextEnds(t *testing.T) {
	v := newCoveredVoter(t, "unit", ".")
	v.writeCurrentData()
	v.mount("")
	v.writeOlderData()
	for calls, interrupted := 0, true; interrupted; calls++ {
		ctx := &endingContext{t.Context(), calls}
		_ = archiveCovered(ctx, v.spec.dataDir(), memberOf(v.start)) // the result depends on the moment
		require.ErrorContains(t, checkNoNewerCovered(t.Context(), v.spec.dataDir(), v.start.MemberID), "hides a newer copy", calls)
		interrupted = ctx.callsLeft < 0
	}
}

func TestJoinFailsIfVoterRunsOnCopyBelowMount(t *testing.T) {
	v := newCoveredVoter(t, "unit", ".")
	v.writeCurrentData()
	defer lockDatabase(t, v.spec)()
	unmount := v.mount("")
	v.writeCurrentData()
	require.NoError(t, v.config.Start(t.Context(), v.start))

	err := v.config.HostFile.Seal(t.Context(), memberOf(v.start), hostfile.KeepRunning)
	require.ErrorIs(t, hostfile.Unsealed(err), member.ErrHook)
	assert.Regexp(t, "runs on a copy of its data that the mount at .* hides, so .* lacks. Next: stop etcd, keep both", hostfile.Unsealed(err).Error())
	unmount()
	assert.Equal(t, cluster.DataMember, kind(t, v.spec.dataDir()))
}

// The disk is empty, so the hidden data is the only copy.
func TestJoinKeepsDataBelowMountThatLacksThisMember(t *testing.T) {
	v := newCoveredVoter(t, "unit", ".")
	v.writeCurrentData()
	require.NoError(t, v.config.Start(t.Context(), v.start))
	unmount := v.mount("")
	v.writeOtherCluster("used-3.5.16.db.gz")
	require.NoError(t, v.config.HostFile.Seal(t.Context(), memberOf(v.start), hostfile.KeepRunning))
	unmount()
	assert.Equal(t, cluster.DataMember, kind(t, v.spec.dataDir()))
}

func TestJoinKeepsDataThatMountStillShows(t *testing.T) {
	t.Run("a directory that is mounted on itself", func(t *testing.T) {
		v := newCoveredVoter(t, "unit", ".")
		v.writeCurrentData()
		v.mount(v.point)
		warned, err := v.join()
		require.NoError(t, err)
		assert.Empty(t, warned)
		assert.Equal(t, cluster.DataMember, kind(t, v.spec.dataDir()))
	})
	t.Run("the lower directory of an overlay", func(t *testing.T) {
		v := newCoveredVoter(t, "unit", "data")
		v.mount("")
		v.writeCurrentData()
		lower, upper := v.spec.DataDir, tmpfs(t)
		require.NoError(t, errors.Join(os.Mkdir(upper+"/upper", 0o700), os.Mkdir(upper+"/work", 0o700)))
		if err := syscall.Mount("overlay", lower, "overlay", 0, "lowerdir="+lower+",upperdir="+upper+"/upper,workdir="+upper+"/work"); err != nil {
			t.Skipf("this machine cannot mount an overlay: %v", err)
		}
		defer func() { assert.NoError(t, syscall.Unmount(lower, 0)) }()
		warned := warningsDuring(t, func(ctx context.Context) {
			require.NoError(t, archiveCovered(ctx, v.spec.dataDir(), memberOf(v.start)))
		})
		assert.Empty(t, warned)
	})
}

func TestOnlyLogBelowMountOfWALDiskIsArchived(t *testing.T) {
	v := newCoveredVoter(t, "unit", ".")
	v.spec.DataDir, v.spec.WALDir = t.TempDir(), filepath.Join(v.point, "wal")
	writeLog := func() {
		require.NoError(t, os.Mkdir(v.spec.WALDir, 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(v.spec.WALDir, filepath.Base(someWAL)), fixture(t, "used-3.5.16.wal.gz"), 0o600))
	}
	writeLog()
	unmount := v.mount("")
	writeLog()
	v.writeDatabase("used-3.5.16.db.gz")
	defer lockDatabase(t, v.spec)()

	require.NoError(t, checkNoNewerCovered(t.Context(), v.spec.dataDir(), v.start.MemberID))
	require.NoError(t, archiveCovered(t.Context(), v.spec.dataDir(), memberOf(v.start)))
	assert.Equal(t, cluster.DataMember, kind(t, v.spec.dataDir()))
	unmount()
	assert.NoDirExists(t, v.spec.WALDir)
	assert.FileExists(t, v.spec.dataDir().database())
}

func TestJoinFailsOnlyIfVoterRunsWithoutDiskOfFstab(t *testing.T) {
	former := datadir.Fstab
	defer func() { datadir.Fstab = former }()
	datadir.Fstab = filepath.Join(t.TempDir(), "fstab")
	v := newCoveredVoter(t, "unit", "etcd")
	require.NoError(t, os.WriteFile(datadir.Fstab, []byte("LABEL=absent "+v.point+" ext4 nofail\n"), 0o600))
	v.writeCurrentData()
	_, err := v.join()
	require.NoError(t, err, "this machine lacks the optional disk")

	require.NoError(t, os.WriteFile(datadir.Fstab, []byte("/dev/null "+v.point+" ext4 nofail\n"), 0o600))
	_, err = v.join()
	require.ErrorIs(t, err, hostfile.ErrUnsafeStart)
	require.ErrorContains(t, err, "runs without the disk that /etc/fstab mounts at "+v.point)
	check := func(m cluster.Member) error {
		return new(hostFile).checkDiskIsMounted(t.Context(), hookCall{next: hostSettings{spec: v.spec}, member: m})
	}
	require.NoError(t, check(cluster.Member{ID: 1}), "the data of another member")

	unmount := v.mount(v.point) // as for ReadWritePaths=
	require.ErrorContains(t, check(memberOf(v.start)), "runs without the disk")
	unmount()

	for _, point := range []string{v.point, v.spec.DataDir} { // a container has only the second
		v.point = point
		unmount := v.mount("")
		v.writeCurrentData()
		require.NoError(t, check(memberOf(v.start)), point)
		unmount()
	}
}

// Only a copy of this member's own data can make its disk outdated.
func TestOtherClusterBelowMountWithHigherIndexOnlyWarns(t *testing.T) {
	v := newCoveredVoter(t, "unit", ".")
	v.writeOtherCluster("used-3.5.16.db.gz")
	v.mount("")
	v.writeOlderData()
	_, err := v.join()
	require.NoError(t, err)
}

func TestDiskWithUnreadableIndexCountsAsCurrent(t *testing.T) {
	v := newCoveredVoter(t, "unit", ".")
	v.writeCurrentData()
	v.mount("")
	withData(t, v.spec)
	require.NoError(t, os.Truncate(filepath.Join(v.spec.DataDir, someWAL), 512))
	assert.NoError(t, v.config.Start(t.Context(), v.start))
}

func TestCopyBelowBindMountOfSameFileSystemIsArchived(t *testing.T) {
	v := newCoveredVoter(t, "unit", ".")
	v.writeOlderData()
	unmount := v.mount(t.TempDir())
	v.writeCurrentData()
	_, err := v.join()
	require.NoError(t, err)
	unmount()
	assert.Equal(t, cluster.DataEmpty, kind(t, v.spec.dataDir()))
}

func TestCopyOnReadOnlyFileSystemBelowMountIsAccepted(t *testing.T) {
	v := newCoveredVoter(t, "unit", "disk")
	root := v.point
	v.mount("")
	v.writeOlderData()
	require.NoError(t, syscall.Mount("", root, "", syscall.MS_REMOUNT|syscall.MS_RDONLY, ""))
	v.point = v.spec.DataDir
	v.mount("")
	v.writeCurrentData()
	warned, err := v.join()
	require.NoError(t, err)
	assert.Empty(t, warned)
}
