package unusual_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"net"
	"os"
	"time"

	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/internal/tests/certs"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
)

const caFile, caKeyFile = siteDir + "/ca.crt", siteDir + "/ca.key"

// callerFiles has the client certificate of the site and of all programs.
var callerFiles = etcdtest.TLSFiles{CA: caFile, Cert: siteDir + "/caller.crt", Key: siteDir + "/caller.key"}

// withTLS lets both ports require certificates. The row's program must issue the files.
func withTLS(h *host) {
	h.peerURL, h.clientURL = "https://"+h.address+":2380", "https://"+h.address+":2379"
	h.spec.PeerTLS = serverFiles("/run/etcd")
	h.spec.ClientTLS = h.spec.PeerTLS
}

func serverFiles(prefix string) manifest.TLS {
	return manifest.TLS{TrustedCAFile: caFile, CertFile: prefix + ".crt", KeyFile: prefix + ".key"}
}

// issueCertificatesInStartHook wraps the Start hook as docs/hosts.md describes. The files are in /run, so they are missing
// before the first start of each boot. A successor on the same host gets paths of its own, so its files are missing too.
func issueCertificatesInStartHook(p *program) error {
	hooks := p.hooks
	p.hooks = func(c call, spec manifest.Spec) (member.Config, error) {
		if c == replaceInPlace {
			spec.PeerTLS = serverFiles("/run/successor")
			spec.ClientTLS = spec.PeerTLS
			p.spec = spec
		}
		config, err := hooks(c, spec)
		start := config.Start
		config.Start = func(ctx context.Context, s member.StartSpec) error {
			if err := issueOnce(spec.PeerTLS, p.address); err != nil {
				return err
			}
			return start(ctx, s)
		}
		return config, err
	}
	return nil
}

// issueOnce keeps existing files, because a running etcd could read a new certificate together with the old key.
func issueOnce(files manifest.TLS, address string) error {
	if _, err := os.Stat(files.CertFile); err == nil {
		return nil
	}
	return issue(files, address)
}

// createAuthority writes the site's CA and callerFiles.
func createAuthority() error {
	ca := &x509.Certificate{Subject: pkix.Name{CommonName: "site"}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}
	if err := writeCertificate(manifest.TLS{CertFile: caFile, KeyFile: caKeyFile}, ca, tls.Certificate{}); err != nil {
		return err
	}
	var addresses []string // a peer port compares the certificate with the address of its client
	for number := 1; number <= hostsPerSite; number++ {
		addresses = append(addresses, row{}.hostAt(number, 1).address)
	}
	return issue(manifest.TLS{CertFile: callerFiles.Cert, KeyFile: callerFiles.Key}, addresses...)
}

// issue writes a certificate of the site's CA, for these addresses and 127.0.0.1.
func issue(files manifest.TLS, addresses ...string) error {
	ca, err := tls.LoadX509KeyPair(caFile, caKeyFile)
	if err != nil {
		return err
	}
	leaf := &x509.Certificate{
		Subject:     pkix.Name{CommonName: addresses[0]},
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
	}
	for _, address := range addresses {
		leaf.IPAddresses = append(leaf.IPAddresses, net.ParseIP(address))
	}
	return writeCertificate(files, leaf, ca)
}

// writeCertificate writes a new key and its certificate, which is self-signed if ca is the zero value.
func writeCertificate(files manifest.TLS, template *x509.Certificate, ca tls.Certificate) error {
	template.NotBefore, template.NotAfter = time.Now().Add(-time.Hour), time.Now().AddDate(1, 0, 0)
	pair, err := certs.Issue(template, ca)
	if err != nil {
		return err
	}
	return errors.Join(os.WriteFile(files.KeyFile, pair.KeyPEM, 0o600), os.WriteFile(files.CertFile, pair.CertPEM, 0o644))
}
