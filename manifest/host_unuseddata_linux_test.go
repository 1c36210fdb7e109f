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
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/manifest/internal/process"
)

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
