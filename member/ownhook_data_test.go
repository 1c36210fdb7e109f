package member_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/member"
)

// editedDataDir passes each report of a data directory through edit.
type editedDataDir struct {
	member.DataDir
	edit func(cluster.DataInfo) cluster.DataInfo
}

func (d editedDataDir) Inspect(ctx context.Context) (cluster.DataInfo, error) {
	info, err := d.DataDir.Inspect(ctx)
	return d.edit(info), err
}

var withoutLog = cluster.DataInfo{Kind: cluster.DataDamaged, Reason: "there is no write-ahead log"}

// etcd runs with --wal-dir, and the DataDir lacks that setting.
func TestJoinWarnsIfDataDirNeverShowsLogOfRunningServer(t *testing.T) {
	withEachConfiguredJoin(t, func(t *testing.T, fake *clustertest.Cluster, join func(member.Config) []string) {
		dir := editedDataDir{fake.Host(newPeerURL), func(info cluster.DataInfo) cluster.DataInfo {
			if info.Kind == cluster.DataMember {
				return withoutLog
			}
			return info
		}}
		warnings := join(member.Config{Start: fake.Start, DataDir: dir})
		require.Len(t, warnings, 1)
		assert.Contains(t, warnings[0], "the next Join would refuse to restart it: "+withoutLog.Reason)
	})
}

// The running server renames or deletes a file during one read of its directory.
func TestDataDirThatIsDamagedInOneReadCausesNoWarning(t *testing.T) {
	for name, call := range configuredJoins {
		for nth, reached := int64(1), true; reached; nth++ {
			withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
				host := fake.Host(newPeerURL)
				var reads atomic.Int64
				config := member.Config{Start: fake.Start, DataDir: editedDataDir{host, func(info cluster.DataInfo) cluster.DataInfo {
					if host.Running() && reads.Add(1) == nth {
						return withoutLog
					}
					return info
				}}}
				var warnings []string
				collectUnusualWarnings(&warnings)(&config)
				require.NoError(t, call(ctx, fake, config), "%s, read %d", name, nth)
				assert.Empty(t, warnings, "%s, read %d", name, nth)
				reached = reads.Load() > nth
			})
		}
	}
}

func TestReasonOfUndamagedDataDirCausesNoWarning(t *testing.T) {
	for _, kind := range []cluster.DataKind{cluster.DataMember, cluster.DataUnknown} {
		withEachConfiguredJoin(t, func(t *testing.T, fake *clustertest.Cluster, join func(member.Config) []string) {
			dir := editedDataDir{fake.Host(newPeerURL), func(info cluster.DataInfo) cluster.DataInfo {
				if info.Kind == cluster.DataMember {
					info.Kind, info.Reason = kind, "read from the volume's label"
				}
				return info
			}}
			assert.Empty(t, join(member.Config{Start: fake.Start, DataDir: dir}))
		})
	}
}

// A new server creates its database first, and its log before it publishes its name.
func TestDatabaseThatPrecedesLogCausesNoWarning(t *testing.T) {
	withEachConfiguredJoin(t, func(t *testing.T, fake *clustertest.Cluster, join func(member.Config) []string) {
		fake.Timing.Boot = 3 * time.Second
		host := fake.Host(newPeerURL)
		dir := editedDataDir{host, func(info cluster.DataInfo) cluster.DataInfo {
			if m, _ := findNewMember(fake); host.Running() && !m.Started() {
				return withoutLog
			}
			return info
		}}
		assert.Empty(t, join(member.Config{Start: fake.Start, DataDir: dir}))
	})
}
