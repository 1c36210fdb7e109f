package hosts_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRejoinWithConfigurationOfOtherHostKeepsItsVoter(t *testing.T) {
	underBoth(t, func(t *testing.T, s *site) {
		a, b, down := s.founder(), s.voter(), s.voter()
		ids := s.memberIDs()
		down.powerCut()

		copied := s.host()
		name, address := copied.name, copied.address
		rejoin := func() result {
			copied.name, copied.address = down.name, down.address
			defer func() { copied.name, copied.address = name, address }()
			return copied.install("join", options{Rejoin: true, Endpoints: []string{a.clientURL(), b.clientURL()}})
		}
		rejoin().fails("may belong to another host.*peer-cert-file.*lacks the address of " + down.peerURL())

		s.logf("STAGE: the certificate is a copy too")
		pair := s.ca.issue(down.address)
		copied.write(certFile, pair.cert)
		copied.write(keyFile, pair.key)
		rejoin().fails("error Address: .*may belong to another host.*lacks etcd's listen address " + down.address)

		down.powerOn()
		s.hosts = s.hosts[:3]
		s.requireCluster(a, b, down)
		require.Equal(t, ids, s.memberIDs())
	})
}

func TestRestartWithCertificateOfOtherHostIsRefusedOnlyIfVotersCloseItsConnections(t *testing.T) {
	onSite(t, systemd, func(s *site) {
		a, b, h := s.founder(), s.voter(), s.voter()
		pid, own, copied := h.etcdPID(), h.spec.PeerTLS, s.ca.issue(a.address)
		const copiedCert, copiedKey = "/etc/copied.crt", "/etc/copied.key"
		h.write(copiedCert, copied.cert)
		h.write(copiedKey, copied.key)
		h.spec.PeerTLS.CertFile, h.spec.PeerTLS.KeyFile = copiedCert, copiedKey
		h.install("restart", options{}).fails("copied.crt, which lacks this host's peer address, and voter .* closes its connection.*was not restarted")
		require.Equal(t, pid, h.etcdPID())

		s.logf("STAGE: the voters accept any address, and the server only dials with the copy")
		for _, other := range []*host{a, b} {
			other.spec.Settings["peer-skip-client-san-verification"] = "true"
			other.install("restart", options{}).succeeds()
		}
		h.spec.PeerTLS = own
		h.spec.PeerTLS.ClientCertFile, h.spec.PeerTLS.ClientKeyFile = copiedCert, copiedKey
		h.install("restart", options{}).succeeds()
		require.NotEqual(t, pid, h.etcdPID())
		s.requireCluster(a, b, h)
	})
}
