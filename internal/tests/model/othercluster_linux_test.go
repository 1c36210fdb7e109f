package model

import (
	"compress/gzip"
	"context"
	"io"
	"maps"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

// fileOfOtherCluster returns a config file whose member has used data, and holds the lock of its database.
func fileOfOtherCluster(t *testing.T) string {
	packed, err := os.Open("../../../manifest/testdata/datadir/used-3.5.16.wal.gz")
	require.NoError(t, err)
	defer packed.Close()
	unpacked, err := gzip.NewReader(packed)
	require.NoError(t, err)
	log, err := io.ReadAll(unpacked)
	require.NoError(t, err)

	dir := t.TempDir()
	for name, data := range map[string][]byte{
		"member/wal/0000000000000000-0000000000000000.wal": log,
		"member/snap/db": nil,
		"etcd.yaml":      []byte("data-dir: " + dir + "\n"),
	} {
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), data, 0o600))
	}
	database, err := os.Open(filepath.Join(dir, "member/snap/db"))
	require.NoError(t, err)
	t.Cleanup(func() { database.Close() })
	require.NoError(t, syscall.Flock(int(database.Fd()), syscall.LOCK_EX))
	return filepath.Join(dir, "etcd.yaml")
}

func TestEveryAddIsRefusedIfItsFileRunsMemberOfOtherCluster(t *testing.T) {
	adds := maps.Clone(entryPoints)
	adds["VotingJoiner"] = func(ctx context.Context, p program) error {
		joiner, err := member.NewVotingJoiner(p.client, "new", p.config)
		if err == nil {
			_, err = joiner.Join(ctx, newURL)
		}
		return err
	}
	forEntryPoints(t, adds, func(t *testing.T, add entryPoint) {
		c, path := threeVoters(), fileOfOtherCluster(t)
		spec := manifest.Spec{Version: version.MustParse("3.6.16"), DataDir: t.TempDir()}
		config := spec.ConfigFile(path,
			func(context.Context, bool) error { t.Error("etcd was started"); return nil },
			func(context.Context) error { t.Error("etcd was stopped"); return nil })
		assert.ErrorContains(t, add(within(t, time.Minute), newProgram(t, c, config)), "would replace or hide "+path)
		assert.Empty(t, c.Writes())
	})
}
