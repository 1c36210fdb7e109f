package manifest

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/manifest/internal/datadir"
	"github.com/etcdjoin/etcdjoin/manifest/internal/process"
	"github.com/etcdjoin/etcdjoin/member"
)

// loseOldestSegment leaves a log that begins at index 100, and has no snapshot.
func (v *coveredVoter) loseOldestSegment() (undo func()) {
	oldest := filepath.Join(v.spec.DataDir, someWAL)
	later := filepath.Join(filepath.Dir(oldest), "0000000000000001-0000000000000064.wal")
	require.NoError(v.t, os.Rename(oldest, later))
	return func() { require.NoError(v.t, os.Rename(later, oldest)) }
}

func (v *coveredVoter) checkRestart(runs bool) error {
	restart := hostfile.With(v.t.Context(), func(c *hostfile.Call) { c.InRestart = true })
	return v.config.HostFile.CheckRestart(restart, hostfile.StartSpec(v.start), runs)
}

func TestRestartRefusesIncompleteLogOnlyIfServerRuns(t *testing.T) {
	for kind := range renderedHosts {
		v := newCoveredVoter(t, kind, ".")
		v.writeCurrentData()
		undo := v.loseOldestSegment()
		err := v.checkRestart(true)
		require.ErrorIs(t, err, member.ErrDataDamaged, kind)
		assert.Equal(t, member.ReasonOf(member.ErrDataDamaged), member.ReasonOf(err), kind)
		require.ErrorContains(t, err, "lacks the file with the entries before index 100", kind)
		require.NoError(t, v.checkRestart(false), kind)
		undo()
		require.NoError(t, v.checkRestart(true), kind)
	}
}

func TestRestartReadsCompleteLogAgainAfterOneMinuteOrAfterStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newCoveredVoter(t, "config file", ".")
		v.writeCurrentData()
		for _, expire := range []func(){
			func() { time.Sleep(logCountsFor) },
			func() { require.NoError(t, v.config.Start(t.Context(), v.start)) },
		} {
			require.NoError(t, v.checkRestart(true))
			undo := v.loseOldestSegment()
			require.NoError(t, v.checkRestart(true))
			expire()
			require.ErrorIs(t, v.checkRestart(true), member.ErrDataDamaged)
			undo()
		}
	})
}

func TestRejoinKeepsVoterWhoseDiskOfFstabIsUnmounted(t *testing.T) {
	former := datadir.Fstab
	defer func() { datadir.Fstab = former }()
	datadir.Fstab = filepath.Join(t.TempDir(), "fstab")
	for kind := range renderedHosts {
		v := newCoveredVoter(t, kind, "etcd")
		list := func(options string) {
			require.NoError(t, os.WriteFile(datadir.Fstab, []byte("/dev/null "+v.point+" ext4 "+options+"\n"), 0o600))
		}
		list("nofail")
		require.NoError(t, v.config.MayAdd(t.Context(), joiner), "no member has run on this host")
		withData(t, v.spec)
		require.NoError(t, v.config.Start(t.Context(), v.start))
		require.NoError(t, os.RemoveAll(v.spec.DataDir))

		synctest.Test(t, func(t *testing.T) {
			fake := clustertest.New("http://10.0.0.11:2380", sealedURL, "http://10.0.0.13:2380")
			fake.SetName(2, "cp-2")
			fake.Kill(2)
			h := &supervisedHost{t: t, cluster: fake, config: v.config}
			h.config.Rejoin = true
			_, err := h.joiner().Join(t.Context(), sealedURL)
			require.ErrorIs(t, err, member.ErrHook, kind)
			require.ErrorContains(t, err, "the disk that /etc/fstab mounts at "+v.point+" is not mounted", kind)
			_, listed := fake.Member(2)
			assert.True(t, listed, kind)
		})

		list("noauto")
		assert.NoError(t, v.config.MayAdd(t.Context(), joiner), "the disk is retired")
	}
}

func TestRespondingMemberCausesWarningOnlyIfItsOwnDatabaseIsUnlocked(t *testing.T) {
	if process.OnSystemdHost() {
		t.Skip("a unit and a pod evidently share the kernel of a systemd host")
	}
	for kind, hooks := range renderedHosts {
		t.Run(kind, func(t *testing.T) {
			spec, start := hookSpec(t), startOf(twoMembers)
			config := hooks(spec, filepath.Join(t.TempDir(), "etcd.yaml"), func(bool) {})
			require.NoError(t, config.Start(t.Context(), start))
			withData(t, spec)
			unlock := lockDatabase(t, spec)
			data, err := spec.dataDir().Inspect(t.Context())
			require.NoError(t, err)
			warnings := func(id cluster.ID, server hostfile.Server) string {
				return warningsDuring(t, func(ctx context.Context) {
					m := cluster.Member{ID: id, Name: start.Name, PeerURLs: start.PeerURLs}
					_ = config.HostFile.Seal(ctx, m, server) // a running pod stays unsealed
				})
			}
			assert.Empty(t, warnings(data.MemberID, hostfile.KeepFile), "locked")

			unlock()
			assert.Contains(t, warnings(data.MemberID, hostfile.KeepFile), "no process has locked")
			assert.Contains(t, warnings(data.MemberID, hostfile.KeepRunning), "no process has locked")
			assert.Empty(t, warnings(data.MemberID, hostfile.MayBeDown), "no response")
			assert.Empty(t, warnings(data.MemberID+1, hostfile.KeepFile), "the data of another member")

			require.NoError(t, os.Remove(spec.dataDir().database()))
			assert.Empty(t, warnings(data.MemberID, hostfile.KeepFile), "a database that cannot be opened")
		})
	}
}

func TestSealFailsIfEtcdSharesKernelAndDatabaseStaysUnlocked(t *testing.T) {
	for lockedAfter, fails := range map[time.Duration]bool{0: false, 2 * time.Second: false, time.Minute: true} { // a defragmentation needs a moment
		synctest.Test(t, func(t *testing.T) {
			spec, start, path := hookSpec(t), startOf(twoMembers), filepath.Join(t.TempDir(), "etcd.yaml")
			require.NoError(t, renderedHosts["config file"](spec, path, func(bool) {}).Start(t.Context(), start))
			withData(t, spec)
			lockDatabase(t, spec)()
			relock := time.AfterFunc(lockedAfter, func() { t.Cleanup(lockDatabase(t, spec)) })
			defer relock.Stop()
			synctest.Wait()

			err := spec.Process(path, &Process{Program: "/missing/etcd"}).HostFile.Seal(t.Context(), memberOf(start), hostfile.KeepRunning)
			if !fails {
				assert.NoError(t, err, lockedAfter)
				return
			}
			require.ErrorIs(t, err, hostfile.ErrUnsafeStart)
			assert.ErrorContains(t, err, "runs on another copy of its data")
		})
	}
}
