package kit

import (
	"encoding/json"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	bolt "go.etcd.io/bbolt"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
)

// RestartWithGhosts stops all voters, writes ghosts into their databases, and starts the voters with the
// given release. A ghost is the record of a removed member that etcd 3.5 leaves behind.
//
// A change of the release drops a server's flags, so the release "" keeps both.
func RestartWithGhosts(t *testing.T, c *etcdtest.Cluster, release string, ghosts ...cluster.Member) {
	t.Helper()
	for _, s := range c.Servers() {
		s.Stop()
		writeMembers(t, s, ghosts)
		if release != "" {
			s.UseVersion(release)
		}
	}
	for _, s := range c.Servers() {
		require.NoError(t, s.Start(""))
	}
	for _, s := range c.Servers() {
		require.NoError(t, s.WaitServing(Within(t, time.Minute)))
	}
	RequireWritable(t, c)
}

func writeMembers(t *testing.T, s *etcdtest.Server, members []cluster.Member) {
	t.Helper()
	db, err := bolt.Open(filepath.Join(s.Dir, "member", "snap", "db"), 0o600, &bolt.Options{Timeout: time.Minute})
	require.NoError(t, err)
	for _, m := range members {
		record, err := json.Marshal(map[string]any{
			"id": uint64(m.ID), "name": m.Name, "peerURLs": m.PeerURLs, "clientURLs": m.ClientURLs, "isLearner": m.Learner,
		})
		require.NoError(t, err)
		require.NoError(t, db.Update(func(tx *bolt.Tx) error {
			return tx.Bucket([]byte("members")).Put([]byte(m.ID.String()), record)
		}))
	}
	require.NoError(t, db.Close())
}
