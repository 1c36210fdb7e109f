package facts_test

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	bolt "go.etcd.io/bbolt"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
)

func TestAilingNamesVoterThatHasLostAWrite(t *testing.T) {
	c := kit.StartSlow(t, 3)
	s, ctx := kit.Followers(c)[0], kit.Within(t, time.Minute)
	kit.RequireWritableWith(t, c.ClientFor(s))
	s.Stop()
	db, err := bolt.Open(filepath.Join(s.Dir, "member", "snap", "db"), 0o600, nil)
	require.NoError(t, err)
	require.NoError(t, db.Update(func(tx *bolt.Tx) error {
		last, _ := tx.Bucket([]byte("key")).Cursor().Last()
		return tx.Bucket([]byte("key")).Delete(last)
	}))
	require.NoError(t, db.Close())
	require.NoError(t, s.Start(""))
	client := kit.NewClient(c)
	require.EventuallyWithT(t, func(t *assert.CollectT) {
		snapshot, err := cluster.AwaitHealth(ctx, client)
		require.NoError(t, err)
		require.Len(t, snapshot.Ailing(), 1)
		assert.Regexp(t, s.Name+".* holds different data.*compare their keys", snapshot.Ailing()[0])
	}, time.Minute, 100*time.Millisecond)
}
