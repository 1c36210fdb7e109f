package hosts_test

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/internal/tests/certs"
)

// The paths are kubeadm's. One certificate serves for both ports and for clients.
const (
	caFile    = "/etc/kubernetes/pki/etcd/ca.crt"
	caKeyFile = "/etc/kubernetes/pki/etcd/ca.key"
	certFile  = "/etc/kubernetes/pki/etcd/peer.crt"
	keyFile   = "/etc/kubernetes/pki/etcd/peer.key"
)

type keyPair struct{ cert, key string } // in PEM format

type authority struct {
	keyPair
	t      *testing.T
	signer tls.Certificate
}

func newAuthority(t *testing.T) *authority {
	a := &authority{t: t}
	a.keyPair = a.sign(&x509.Certificate{Subject: pkix.Name{CommonName: "etcd-ca"}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign})
	a.signer = a.parse(a.keyPair)
	return a
}

func (a *authority) issue(address string) keyPair {
	return a.sign(&x509.Certificate{
		Subject:     pkix.Name{CommonName: address},
		IPAddresses: []net.IP{net.ParseIP(address), net.IPv4(127, 0, 0, 1)},
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	})
}

func (a *authority) sign(template *x509.Certificate) keyPair {
	template.NotBefore, template.NotAfter = time.Now().Add(-time.Hour), time.Now().AddDate(1, 0, 0)
	pair, err := certs.Issue(template, a.signer)
	require.NoError(a.t, err)
	return keyPair{cert: string(pair.CertPEM), key: string(pair.KeyPEM)}
}

func (a *authority) parse(p keyPair) tls.Certificate {
	pair, err := tls.X509KeyPair([]byte(p.cert), []byte(p.key))
	require.NoError(a.t, err)
	return pair
}

func (a *authority) clientConfig() *tls.Config {
	pool := x509.NewCertPool()
	pool.AddCert(a.signer.Leaf)
	return &tls.Config{RootCAs: pool, Certificates: []tls.Certificate{a.parse(a.issue(subnet + "254"))}}
}

// installCertificates writes the host's TLS files, and gives it https URLs.
func (h *host) installCertificates() {
	h.writeCertificates()
	h.scheme = "https"
}

func (h *host) writeCertificates() {
	pair := h.site.ca.issue(h.address)
	h.write(caFile, h.site.ca.cert)
	h.write(certFile, pair.cert)
	h.write(keyFile, pair.key)
}
