package join_test

import (
	"context"
	"crypto/x509"
	"net"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin"
	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
)

const secondVoterRelease = "3.7.5"

// childHost runs etcd with the ready-made hooks of a child process. Its server only provides addresses and a directory.
type childHost struct {
	*etcdtest.Server
	spec manifest.Spec
}

func newChildHost(c *etcdtest.Cluster, name string) *childHost {
	s := c.NewServer(name)
	return &childHost{s, manifest.Spec{
		DataDir: s.Dir, MetricsURLs: []string{s.MetricsURL},
		AdvertiseClientURLs: []string{s.ClientURL}, ListenClientURLs: []string{s.ClientURL},
	}}
}

func (h *childHost) config(t *testing.T) member.Config {
	dir := t.TempDir()
	process := &manifest.Process{Program: etcdtest.Binary(t, secondVoterRelease), Log: filepath.Join(dir, "etcd.log"), StopWithin: 5 * time.Second}
	t.Cleanup(func() { _ = process.Stop(context.WithoutCancel(t.Context())) })
	config := h.spec.Process(filepath.Join(dir, "etcd.yaml"), process)
	config.Observe, config.AcceptNoMargin = kit.LogEvents(t), true
	return config
}

func (h *childHost) joinAsVoter(t *testing.T, client cluster.Client) error {
	joiner, err := member.NewVotingJoiner(client, h.Name, h.config(t))
	require.NoError(t, err)
	_, err = joiner.Join(kit.Within(t, 2*time.Minute), h.PeerURL)
	return err
}

func TestVotingJoinerAddsSecondVoterOnlyIfItCanListen(t *testing.T) {
	t.Parallel()
	level.Need(t, level.Large)
	c := etcdtest.Start(t, 1, etcdtest.WithVersion(secondVoterRelease))
	kit.RequireWritable(t, c)
	other, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer other.Close()
	second, client := newChildHost(c, "second"), kit.NewPatientClient(c)

	for url, fault := range map[string]string{"http://" + other.Addr().String(): "address already in use", second.ClientURL: "overlaps"} {
		second.spec.MetricsURLs = []string{url}
		err = second.joinAsVoter(t, client)
		require.ErrorContains(t, err, fault)
		require.ErrorContains(t, err, "Cluster not changed")
		kit.RequireWritable(t, c)
	}

	second.spec.MetricsURLs = []string{second.MetricsURL}
	require.NoError(t, second.joinAsVoter(t, client))
	kit.RequireWritable(t, c)
}

func TestVotingJoinerAddsSecondVoterOnlyIfFirstAcceptsItsCertificate(t *testing.T) {
	t.Parallel()
	level.Need(t, level.Large)
	c := etcdtest.Start(t, 0, etcdtest.WithVersion(secondVoterRelease), etcdtest.WithTLS())
	certify := func(h *childHost, commonName string) etcdjoin.TLSFiles {
		f := c.IssuePeer(func(cert *x509.Certificate) { cert.Subject.CommonName = commonName })
		h.spec.PeerTLS = manifest.TLS{TrustedCAFile: f.CA, CertFile: f.Cert, KeyFile: f.Key}
		h.spec.ClientTLS = h.spec.PeerTLS
		return etcdjoin.TLSFiles{TrustedCAFile: f.CA, CertFile: f.Cert, KeyFile: f.Key}
	}
	first, second := newChildHost(c, "first"), newChildHost(c, "second")
	files := certify(first, "member")
	first.spec.Settings = map[string]string{"peer-cert-allowed-cn": "member"}
	_, err := manifest.Founding{Name: first.Name, PeerURLs: []string{first.PeerURL}}.Ensure(kit.Within(t, time.Minute), first.config(t))
	require.NoError(t, err)
	client, err := etcdjoin.Dial(etcdjoin.DialConfig{Endpoints: []string{first.ClientURL}, ClientTLS: files, PeerTLS: files})
	require.NoError(t, err)
	defer client.Close()

	certify(second, "guest")
	err = second.joinAsVoter(t, client)
	require.ErrorContains(t, err, "rejects that certificate")
	require.ErrorContains(t, err, "Cluster not changed")

	certify(second, "member")
	require.NoError(t, second.joinAsVoter(t, client))
}
