package manifest

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
)

func TestRespondingMemberCausesWarningOnlyIfItsOwnDatabaseIsUnlocked(t *testing.T) {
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
