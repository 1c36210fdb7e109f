package hosts_test

import (
	"testing"

	"github.com/etcdjoin/etcdjoin/manifest"
)

func TestFoundingFailsUntilItsTLSSettingsSuitItsClient(t *testing.T) {
	onSite(t, systemd, func(s *site) {
		h, other := s.host(), s.host()
		correct := h.spec
		found := func() result {
			return h.install("found", options{Endpoints: []string{h.clientURL(), other.clientURL()}})
		}

		h.spec.ClientTLS = manifest.TLS{}
		found().fails("expects TLS, but etcd would admit any client")
		h.spec = correct
		h.spec.ClientTLS.TrustedCAFile = ""
		found().fails("presents a certificate, but etcd would admit any client at .*:2379")
		h.spec = correct
		h.spec.PeerTLS.TrustedCAFile = ""
		found().fails("presents a certificate, but etcd would admit any client at .*:2380")
		h.run("test ! -e " + unitFile)

		h.spec = correct
		cert, key := h.read(certFile), h.read(keyFile)
		h.write(certFile, other.read(certFile))
		h.write(keyFile, other.read(keyFile))
		found().fails("error TLS: .*runs, but the client in Founding.Known cannot connect to it")
		h.write(certFile, cert)
		h.write(keyFile, key)
		found().succeeds()
		h.put("key")
	})
}

func TestFounderNeedsNoClientCAIfItsClientHasPassword(t *testing.T) {
	onSite(t, systemd, func(s *site) {
		h := s.host()
		h.spec.ClientTLS.TrustedCAFile = ""
		h.install("found", options{Endpoints: []string{h.clientURL()}, Password: "secret"}).succeeds()
	})
}
