package rebuild

import (
	"encoding/binary"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/manifest"
)

func TestRevisionAndKeysAreReadFromDatabaseWithSeveralLevels(t *testing.T) {
	const writes, keys = 30_000, 700
	path := filepath.Join(t.TempDir(), "db")
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{NoSync: true})
	require.NoError(t, err)
	require.NoError(t, db.Update(func(tx *bbolt.Tx) error {
		bucket, err := tx.CreateBucket([]byte("key"))
		for i := uint64(1); i <= writes && err == nil; i++ {
			value, _ := proto.Marshal(&mvccpb.KeyValue{Key: fmt.Append(nil, i%keys)})
			err = bucket.Put(append(binary.BigEndian.AppendUint64(nil, i), "_00000000"...), value)
		}
		return err
	}))
	require.NoError(t, db.Close())
	read, err := manifest.Spec{}.StaticPod("").HostFile.(hostfile.Restorable).ReadDatabase(path)
	require.NoError(t, err)
	assert.EqualValues(t, writes, read.Revision)
	count, err := countKeys(path)
	require.NoError(t, err)
	assert.Equal(t, keys, count)
}
