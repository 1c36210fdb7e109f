package manifest_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	bolt "go.etcd.io/bbolt"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

// dirThatRecordsRemoval returns a data directory whose database lists id as a removed member.
func dirThatRecordsRemoval(t *testing.T, id cluster.ID) string {
	dir := t.TempDir()
	require.NoError(t, os.MkdirAll(filepath.Join(dir, "member", "snap"), 0o700))
	db, err := bolt.Open(filepath.Join(dir, "member", "snap", "db"), 0o600, nil)
	require.NoError(t, err)
	require.NoError(t, db.Update(func(tx *bolt.Tx) error {
		removed, err := tx.CreateBucket([]byte("members_removed"))
		if err != nil {
			return err
		}
		return removed.Put([]byte(id.String()), []byte("removed"))
	}))
	require.NoError(t, db.Close())
	return dir
}

// Only the upgrade from 3.5 gives such a record an effect, and the hint to install 3.5 would harm a newer cluster.
func TestRestartWithEtcd36ChecksRecordsOfRemovalOnlyIfOldestServerRunsEtcd35(t *testing.T) {
	own := cluster.Member{ID: 1, Name: "a", PeerURLs: []string{"http://127.0.0.1:2380"}}
	other := cluster.Seen{ID: 2, Name: "b"}
	spec := manifest.Spec{Version: version.MustParse("3.6.18"), DataDir: dirThatRecordsRemoval(t, other.ID)}
	config := spec.ConfigFile(filepath.Join(t.TempDir(), "etcd.yaml"), func(context.Context, bool) error { return nil }, nil)
	for oldest, refused := range map[string]bool{"3.5.37": true, "3.6.16": false} {
		start := member.StartSpec{
			Name: own.Name, MemberID: own.ID, PeerURLs: own.PeerURLs, InitialCluster: "a=" + own.PeerURLs[0],
			Restart: true, ServerVersion: version.MustParse(oldest),
		}
		ctx := hostfile.With(t.Context(), func(call *hostfile.Call) { call.InRestart = true })
		ctx = hostfile.With(ctx, func(call *hostfile.CheckCall) { call.RemainingVoters = []cluster.Seen{other} })
		err := config.HostFile.CheckRestart(ctx, hostfile.StartSpec(start), false)
		assert.Equal(t, refused, strings.Contains(fmt.Sprint(err), "wrongly records"), "%s: %v", oldest, err)
	}
}
