package hosts_test

import (
	"crypto/tls"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/version"
)

// The test runs the steps of "Add TLS to the peer ports" and "Change the client URLs" in docs/procedures/changes.md.
func TestAddingTLSWithSpecSystemdKeepsVotersAndWrites(t *testing.T) {
	onSite(t, systemd, func(s *site) {
		serverFiles := manifest.TLS{CertFile: certFile, KeyFile: keyFile, TrustedCAFile: caFile}
		dialFiles := etcdjoin.TLSFiles{CertFile: certFile, KeyFile: keyFile, TrustedCAFile: caFile}
		for _, verb := range []string{"found", "join", "join"} {
			h := s.bareHost()
			h.spec = manifest.Spec{Version: version.MustParse(etcdRelease), Unit: manifest.Unit{EnvironmentFile: envFile}}
			h.install(verb, options{}).succeeds()
		}
		ids, stopPlainWrites := s.memberIDs(), s.startWrites(s.hosts...)
		o := options{TLS: &dialTLS{Peer: dialFiles}}
		restart := func(h *host) {
			require.NotRegexp(t, "one way|warning.*peer port", h.install("restart", o).succeeds("the restart is complete"))
			require.Equal(t, ids, s.memberIDs())
		}

		s.logf("STAGE: TLS files for the peer ports, with the http URLs")
		for _, h := range s.hosts {
			h.writeCertificates()
			h.spec.PeerTLS = serverFiles
			restart(h)
		}

		s.logf("STAGE: https peer URLs")
		for i, h := range s.hosts {
			h.spec.AdvertiseClientURLs = []string{h.clientURL()}
			if h.metric("etcd_server_is_leader") == 1 {
				h.run("etcdctl move-leader " + ids[(i+1)%len(ids)].String())
			}
			h.peerScheme = "https"
			h.await("etcdctl member update " + ids[i].String() + " --peer-urls=" + h.peerURL())
			restart(h)
		}

		s.logf("STAGE: both client URLs")
		o.TLS.Client = dialFiles
		for _, h := range s.hosts {
			h.spec.AdvertiseClientURLs = append(h.spec.AdvertiseClientURLs, "https://"+h.address+":2379")
			h.spec.ClientTLS = serverFiles
			restart(h)
		}

		s.logf("STAGE: the applications move, and the http URLs end")
		for _, h := range s.hosts {
			h.put("at the old URL of " + h.name)
			h.scheme = "https"
			h.closeClient()
		}
		stopWrites := s.startWrites(s.hosts...)
		plain := stopPlainWrites()
		for _, h := range s.hosts {
			h.spec.AdvertiseClientURLs = []string{h.clientURL()}
			restart(h)
		}

		s.requireWrites(slices.Concat(plain, stopWrites()), s.hosts...)
		for _, h := range s.hosts {
			h.requireSealed(envFile)
			h.requireOnlyMutualTLS()
		}
	})
}

// requireOnlyMutualTLS requires that etcd has no http URL for peers or clients, and rejects a connection without a certificate.
func (h *host) requireOnlyMutualTLS() {
	h.t.Helper()
	require.NotRegexp(h.t, `http://[^,\s]*:23(79|80)`, h.read(envFile))
	anonymous := h.site.ca.clientConfig()
	anonymous.Certificates = nil
	anonymous.MaxVersion = tls.VersionTLS12 // a rejection then fails the handshake
	for _, port := range []string{":2379", ":2380"} {
		_, err := (&tls.Dialer{Config: anonymous}).DialContext(h.t.Context(), "tcp", h.address+port)
		require.ErrorContains(h.t, err, "remote error: tls: handshake failure", h.address+port)
	}
}
