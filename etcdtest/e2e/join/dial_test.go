package join_test

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin"
	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestJoinSucceedsAfterDialWithTLSFilesAndPassword(t *testing.T) {
	t.Parallel()
	c := etcdtest.Start(t, 1, kit.AsProcess, etcdtest.WithTLS())
	kit.EnableAuth(t, c)
	clientFiles, peerFiles := c.Files()
	config := etcdjoin.DialConfig{
		Endpoints: c.Endpoints(), Username: "root", Password: "wrong", LoginTimeout: time.Minute,
		ClientTLS: etcdjoin.TLSFiles{CertFile: clientFiles.Cert, KeyFile: clientFiles.Key, TrustedCAFile: withBOMAndCRLF(t, clientFiles.CA)},
		PeerTLS:   etcdjoin.TLSFiles{CertFile: withBOMAndCRLF(t, peerFiles.Cert), KeyFile: peerFiles.Key, TrustedCAFile: peerFiles.CA},
	}
	_, err := etcdjoin.Dial(config)
	require.ErrorIs(t, err, cluster.ErrDenied)

	config.Password = "secret of root"
	client, err := etcdjoin.Dial(config)
	require.NoError(t, err)
	defer client.Close()
	s := c.NewServer("second")
	result, err := etcdjoin.Join(kit.Within(t, 2*time.Minute), client, s.Name, s.PeerURL, member.Config{
		Start: func(_ context.Context, spec member.StartSpec) error { return s.Start(spec.InitialCluster) },
	})
	require.NoError(t, err)
	assert.Equal(t, 2, result.Voters)
}

func TestJoinAfterDialWithClusterIDRefusesOnlyOtherCluster(t *testing.T) {
	t.Parallel()
	c := etcdtest.Start(t, 1, kit.AsProcess)
	ctx, s := kit.Within(t, 2*time.Minute), c.NewServer("second")
	dial := func(id cluster.ID) cluster.Client {
		client, err := etcdjoin.Dial(etcdjoin.DialConfig{Endpoints: c.Endpoints(), ClusterID: id})
		require.NoError(t, err)
		t.Cleanup(client.Close)
		return client
	}
	state, err := cluster.Look(ctx, dial(0))
	require.NoError(t, err)
	config := member.Config{Start: func(_ context.Context, spec member.StartSpec) error { return s.Start(spec.InitialCluster) }}

	_, err = etcdjoin.Join(ctx, dial(state.ClusterID+1), s.Name, s.PeerURL, config)
	kit.RequireUnchangedError(t, err, cluster.ErrWrongCluster)
	_, err = etcdjoin.Join(ctx, dial(state.ClusterID), s.Name, s.PeerURL, config)
	require.NoError(t, err)
}

// withBOMAndCRLF returns the path of a copy of the file as a Windows editor saves it.
func withBOMAndCRLF(t *testing.T, path string) string {
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	copied := filepath.Join(t.TempDir(), filepath.Base(path))
	require.NoError(t, os.WriteFile(copied, append([]byte("\ufeff"), bytes.ReplaceAll(text, []byte("\n"), []byte("\r\n"))...), 0o600))
	return copied
}
