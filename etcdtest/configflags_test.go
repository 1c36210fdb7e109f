package etcdtest

import (
	"flag"
	"net/url"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/client/pkg/v3/transport"
	"go.etcd.io/etcd/server/v3/embed"

	"github.com/etcdjoin/etcdjoin/etcdtest/internal/inprocess"
)

var baseFlags = []string{"--name=one", "--data-dir=/data", "--election-timeout=1000", "--listen-peer-urls=http://127.0.0.1:1", "--cert-file=a", "--client-cert-auth"}

func TestConfigFlagsTranslatesListsURLsAndTLSFields(t *testing.T) {
	for want, change := range map[string]func(*embed.Config){
		"--election-timeout=500":                 func(c *embed.Config) { c.ElectionMs /= 2 },
		"--peer-auto-tls=true":                   func(c *embed.Config) { c.PeerAutoTLS = true },
		"--log-outputs=stdout,f":                 func(c *embed.Config) { c.LogOutputs = []string{"stdout", "f"} },
		"--host-whitelist=a,b":                   func(c *embed.Config) { c.HostWhitelist = map[string]struct{}{"b": {}, "a": {}} },
		"--client-cert-auth=false":               func(c *embed.Config) { c.ClientTLSInfo.ClientCertAuth = false },
		"--peer-cert-file=a":                     func(c *embed.Config) { c.PeerTLSInfo = transport.TLSInfo{CertFile: c.ClientTLSInfo.CertFile} },
		"--peer-cert-allowed-cn=a":               func(c *embed.Config) { c.PeerTLSInfo.AllowedCNs = []string{"a"} },
		"--listen-peer-urls=https://127.0.0.1:1": func(c *embed.Config) { c.ListenPeerUrls[0].Scheme = "https" },
		"--listen-peer-urls=http://127.0.0.1:1,http://[::1]:2": func(c *embed.Config) {
			c.ListenPeerUrls = append(c.ListenPeerUrls, url.URL{Scheme: "http", Host: "[::1]:2"})
		},
	} {
		flags, err := configFlags([]any{change}, baseFlags)
		require.NoError(t, err)
		assert.Equal(t, []string{want}, flags)
	}
}

func TestFlagNamesExistInEtcd(t *testing.T) {
	known := flag.NewFlagSet("etcd", flag.ContinueOnError)
	embed.NewConfig().AddFlags(known)
	for path, name := range flagNames {
		assert.NotNil(t, known.Lookup(name), path)
	}
}

func TestConfigFlagsTranslatesAssignments(t *testing.T) {
	flags, err := configFlags([]any{
		func(c *embed.Config) {
			c.MaxLearners, c.StrictReconfigCheck, c.BackendBatchInterval = 2, false, time.Second
		},
		func(c *embed.Config) { c.MaxLearners, c.WalDir = 3, c.Dir+"/"+c.Name },
	}, baseFlags)
	require.NoError(t, err)
	assert.ElementsMatch(t, []string{"--max-learners=3", "--strict-reconfig-check=false", "--backend-batch-interval=1s", "--wal-dir=/data/one"}, flags)
}

func TestConfigFlagsRejectsChangesThatNeedEmbeddedServer(t *testing.T) {
	for want, change := range map[string]func(*embed.Config){
		"TickMs":                 func(c *embed.Config) { c.TickMs /= 2 },
		"PeerTLSInfo.ServerName": func(c *embed.Config) { c.PeerTLSInfo.ServerName = "a" },
		"ZapLoggerBuilder":       func(c *embed.Config) { c.ZapLoggerBuilder = func(*embed.Config) error { return nil } },
		"panics":                 func(c *embed.Config) { c.ServerFeatureGate.Enabled("a") },
	} {
		_, err := configFlags([]any{change}, baseFlags)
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
	known := []string{"3.5.37", "3.6.0", "3.6.18", "3.7.5", "3.8.0-alpha.0"}
	for client, want := range map[string]string{"3.6.0": "3.6.18", "3.7.0-beta.0": "3.7.5", "3.9.1": "3.7.5"} {
		assert.Equal(t, want, defaultRelease(known, client), client)
	}
}

func TestSupersededPatchesAreAcceptedButOmittedFromVersions(t *testing.T) {
	for _, release := range superseded {
		_, err := recipe{version: release}.cacheDir()
		assert.NoError(t, err)
		assert.NotContains(t, Versions(), release)
	}
}
