package recovery_test

import (
	"context"
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin"
	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

// natSite has one CA for both ports, as with kubeadm. Its hosts advertise 127.0.0.2, and connect from 127.0.0.1.
type natSite struct {
	*etcdtest.Cluster
	t     *testing.T
	hosts []*natHost
}

type natHost struct {
	*etcdtest.Server // only for the name and the URLs
	peer             etcdjoin.TLSFiles
	config           member.Config
}

func startBehindNAT(t *testing.T, voters int) *natSite {
	t.Parallel()
	n := &natSite{Cluster: etcdtest.Start(t, 0, etcdtest.WithTLS()), t: t}
	h := n.newHost()
	_, err := manifest.Founding{Name: h.Name, PeerURLs: []string{h.PeerURL}}.Ensure(kit.Within(t, 3*time.Minute), h.config)
	require.NoError(t, err)
	for range voters - 1 {
		h = n.newHost()
		require.NoError(t, n.join(h, n.dial(h.peer, h.peer)))
	}
	return n
}

// issue returns a certificate for these addresses.
func (n *natSite) issue(addresses ...string) etcdjoin.TLSFiles {
	files := n.IssuePeer(func(c *x509.Certificate) {
		c.DNSNames, c.IPAddresses = nil, nil
		for _, address := range addresses {
			c.IPAddresses = append(c.IPAddresses, net.ParseIP(address))
		}
	})
	return etcdjoin.TLSFiles{TrustedCAFile: files.CA, CertFile: files.Cert, KeyFile: files.Key}
}

func (n *natSite) newHost() *natHost {
	s, dir := n.NewServer(fmt.Sprint("host-", len(n.hosts)+1), etcdtest.WithHost("127.0.0.2")), n.t.TempDir()
	h := &natHost{Server: s, peer: n.issue("127.0.0.1", "127.0.0.2")}
	files := manifest.TLS{TrustedCAFile: h.peer.TrustedCAFile, CertFile: h.peer.CertFile, KeyFile: h.peer.KeyFile}
	spec := manifest.Spec{
		Version: version.MustParse("3.6.18"), DataDir: s.Dir, ClientTLS: files, PeerTLS: files,
		AdvertiseClientURLs: []string{s.ClientURL}, ListenClientURLs: []string{s.ClientURL}, MetricsURLs: []string{s.MetricsURL},
		Settings: map[string]string{"election-timeout": "3000"},
	}
	etcd := &manifest.Process{Program: etcdtest.Binary(n.t, "3.6.18"), Log: filepath.Join(dir, "log"), StopWithin: time.Second}
	n.t.Cleanup(func() { _ = etcd.Stop(context.Background()) })
	h.config = spec.Process(filepath.Join(dir, "etcd.yaml"), etcd)
	h.config.Rejoin, h.config.ReadWithin = true, 2*time.Second
	n.hosts = append(n.hosts, h)
	return h
}

// dropSourceAddress renews h's certificate without the address that h connects from, as behind NAT.
// etcd treats a wildcard without a reverse DNS record in the same way. Open connections stay open.
func (n *natSite) dropSourceAddress(h *natHost) {
	renewed := n.issue("127.0.0.2")
	require.NoError(n.t, os.Rename(renewed.CertFile, h.peer.CertFile))
	require.NoError(n.t, os.Rename(renewed.KeyFile, h.peer.KeyFile))
}

func (n *natSite) dial(clientTLS, peerTLS etcdjoin.TLSFiles) cluster.Client {
	client, err := etcdjoin.Dial(etcdjoin.DialConfig{Endpoints: []string{n.hosts[0].ClientURL}, ClientTLS: clientTLS, PeerTLS: peerTLS})
	require.NoError(n.t, err)
	n.t.Cleanup(client.Close)
	return client
}

func (n *natSite) join(h *natHost, client cluster.Client) error {
	_, err := etcdjoin.Join(kit.Within(n.t, 3*time.Minute), client, h.Name, h.PeerURL, h.config)
	return err
}

// replaceInPlace returns the number of voters after the call, and its error.
func (n *natSite) replaceInPlace(h *natHost, client cluster.Client) (int, error) {
	ctx := kit.Within(n.t, 3*time.Minute)
	data, err := h.config.DataDir.Inspect(ctx)
	require.NoError(n.t, err)
	joiner, err := learner.NewJoiner(client, h.Name, h.config)
	require.NoError(n.t, err)
	_, replaceErr := joiner.Replace(ctx, data.MemberID, h.PeerURL)
	state, err := cluster.Look(ctx, client)
	require.NoError(n.t, err)
	return len(state.Voters()), replaceErr
}

// The usage guide passes the certificates in this way.
func TestReplaceWithTwoCertificatesKeepsVoterWhoseCertificatePeersReject(t *testing.T) {
	level.Need(t, level.Large)
	n := startBehindNAT(t, 3)
	h := n.hosts[2]
	n.dropSourceAddress(h)
	voters, err := n.replaceInPlace(h, n.dial(n.issue(), h.peer))
	require.ErrorIs(t, err, cluster.ErrTLS)
	require.Equal(t, 3, voters)
}

func TestReplaceWithOneCertificateSucceedsIfPeersRejectOnlyTheProgram(t *testing.T) {
	level.Need(t, level.Large)
	n := startBehindNAT(t, 3)
	own := n.issue("192.0.2.1")
	voters, err := n.replaceInPlace(n.hosts[2], n.dial(own, own))
	require.NoError(t, err)
	require.Equal(t, 3, voters)
}

// PeerTLS is the peer certificate already, so the advice to set it could not help.
func TestJoinWithOneCertificateWarnsOfAddressThatPeersReject(t *testing.T) {
	level.Need(t, level.Large)
	n := startBehindNAT(t, 1)
	h := n.newHost()
	n.dropSourceAddress(h)
	var warnings kit.Warnings
	warnings.Record(&h.config)
	require.Error(t, n.join(h, n.dial(h.peer, h.peer)))
	require.Contains(t, warnings.String(), "127.0.0.1")
}
