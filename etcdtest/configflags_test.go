package etcdtest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/server/v3/embed"

	"github.com/etcdjoin/etcdjoin/etcdtest/internal/inprocess"
)

func TestConfigFlagsTranslatesAssignments(t *testing.T) {
	flags, err := configFlags([]any{
		func(c *embed.Config) {
			c.MaxLearners, c.StrictReconfigCheck, c.BackendBatchInterval = 2, false, time.Second
		},
		func(c *embed.Config) { c.MaxLearners, c.WalDir = 3, c.Dir+"/"+c.Name },
	}, "one", "/data")
	require.NoError(t, err)
	assert.ElementsMatch(t, []string{"--max-learners=3", "--strict-reconfig-check=false", "--backend-batch-interval=1s", "--wal-dir=/data/one"}, flags)
}

func TestConfigFlagsRejectsChangesThatNeedEmbeddedServer(t *testing.T) {
	for want, change := range map[string]func(*embed.Config){
		"ElectionMs":  func(c *embed.Config) { c.ElectionMs /= 2 },
		"PeerAutoTLS": func(c *embed.Config) { c.PeerAutoTLS = true },
		"LogOutputs":  func(c *embed.Config) { c.LogOutputs = []string{"stdout"} },
		"panics":      func(c *embed.Config) { c.ListenPeerUrls[0].Scheme = "https" },
	} {
		_, err := configFlags([]any{change}, "one", "/data")
		assert.ErrorContains(t, err, want)
		assert.ErrorContains(t, err, importEmbedded)
	}
}

// The test is not parallel because it changes a package variable.
func TestDefaultServerIsProcessUnlessPackageEmbeddedIsImported(t *testing.T) {
	registered := inprocess.Start
	t.Cleanup(func() { inprocess.Start = registered })
	inprocess.Start = nil

	c := Start(t, 1, WithConfig(func(c *embed.Config) { c.QuotaBackendBytes = 64 << 20 }))
	assert.NotZero(t, c.Servers()[0].pid())
	status, err := c.Client().Status(t.Context(), c.Endpoints()[0])
	require.NoError(t, err)
	assert.Equal(t, defaults().release(), status.Version)
	assert.EqualValues(t, 64<<20, status.DbSizeQuota)
}

func TestDefaultReleaseIsNewestStableUpToMinorVersionOfClient(t *testing.T) {
	known := []string{"3.5.37", "3.6.0", "3.6.17", "3.7.4", "3.8.0-alpha.0"}
	for client, want := range map[string]string{"3.6.0": "3.6.17", "3.7.0-beta.0": "3.7.4", "3.9.1": "3.7.4"} {
		assert.Equal(t, want, defaultRelease(known, client), client)
	}
}

func TestSupersededReleasesAreAcceptedButOmittedFromVersions(t *testing.T) {
	for _, release := range superseded {
		_, err := recipe{version: release}.cacheDir()
		assert.NoError(t, err)
		assert.NotContains(t, Versions(), release)
	}
}
