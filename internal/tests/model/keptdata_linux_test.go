package model

import (
	"context"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

// dataOf returns a data directory whose log has only the IDs of that member of the in-memory cluster.
func dataOf(t *testing.T, id cluster.ID) string {
	const metadataType, crcType = 1, 4
	number := func(b []byte, field protowire.Number, value uint64) []byte {
		return protowire.AppendVarint(protowire.AppendTag(b, field, protowire.VarintType), value)
	}
	var log []byte
	add := func(kind uint64, data []byte) {
		record := number(number(nil, 1, kind), 2, uint64(crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli))))
		record = protowire.AppendBytes(protowire.AppendTag(record, 3, protowire.BytesType), data)
		log = append(binary.LittleEndian.AppendUint64(log, uint64(len(record))), record...)
	}
	add(crcType, nil)
	add(metadataType, number(number(nil, 1, uint64(id)), 2, uint64(clustertest.ClusterID)))

	dir := t.TempDir()
	require.NoError(t, os.MkdirAll(filepath.Join(dir, "member/wal"), 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "member/wal/0000000000000000-0000000000000000.wal"), log, 0o600))
	return dir
}

// The Spec names an empty directory, which looks like lost data.
func TestEveryBootWithRejoinKeepsVoterWhoseFileNamesItsData(t *testing.T) {
	boots := map[string]entryPoint{"Join": entryPoints["Join"], "Step": entryPoints["Step"], "Plan": func(ctx context.Context, p program) error {
		plan, err := p.joiner.Plan(ctx, newURL)
		if err == nil && plan.Do != member.DoStart {
			err = fmt.Errorf("the plan starts no server: %s", plan)
		}
		return err
	}}
	forEntryPoints(t, boots, func(t *testing.T, boot entryPoint) {
		c, path := threeVoters(), filepath.Join(t.TempDir(), "etcd.yaml")
		c.AddRaw(cluster.Member{ID: newID, Name: "new", PeerURLs: []string{newURL}})
		run := func(context.Context, bool) error { c.Restart(newID); return nil }
		spec := manifest.Spec{
			Version: version.MustParse("3.6.16"), DataDir: dataOf(t, newID),
			ListenPeerURLs: []string{"http://0.0.0.0:2380"}, ListenClientURLs: []string{"http://0.0.0.0:2379"},
		}
		start := member.StartSpec{Name: "new", MemberID: newID, PeerURLs: []string{newURL}, InitialCluster: "new=" + newURL, Restart: true}
		require.NoError(t, spec.ConfigFile(path, run, nil).Start(t.Context(), start))
		time.Sleep(10 * time.Second)
		c.Kill(newID)
		before, err := os.ReadFile(path)
		require.NoError(t, err)

		spec.DataDir = t.TempDir()
		config := spec.ConfigFile(path, run, func(context.Context) error { t.Error("etcd was stopped"); return nil })
		config.Rejoin, config.MetricsURL = true, ""
		require.NoError(t, boot(within(t, 5*time.Minute), newProgram(t, c, config)))
		assert.Empty(t, c.Writes())
		after, err := os.ReadFile(path)
		require.NoError(t, err)
		assert.Equal(t, string(before), string(after))
	})
}
