package etcdtest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// TLSFiles holds the paths of PEM files: a CA, and a certificate of that CA with its key. The
// certificate is valid for clients, and for servers on ::1, localhost and 127.0.0.1 to 127.0.0.9.
type TLSFiles struct {
	CA, Cert, Key string
}

// Files returns the PEM files for client ports and for peer ports, which have separate CAs. Both
// are zero until a server uses TLS.
func (c *Cluster) Files() (client, peer TLSFiles) {
	certs := c.certs()
	if certs == nil {
		return TLSFiles{}, TLSFiles{}
	}
	return certs.client.files, certs.peer.files
}

// ClientTLS returns a TLS configuration for client ports, with the CA and a client certificate. It
// is nil until a server uses TLS. The caller may modify it.
func (c *Cluster) ClientTLS() *tls.Config {
	if certs := c.certs(); certs != nil {
		return certs.client.config()
	}
	return nil
}

// PeerTLS is like [Cluster.ClientTLS] for peer ports. Client ports reject its certificate.
func (c *Cluster) PeerTLS() *tls.Config {
	if certs := c.certs(); certs != nil {
		return certs.peer.config()
	}
	return nil
}

// WrongTLS returns a configuration that trusts the cluster's CAs but presents a certificate of an
// unknown CA. Client and peer ports reject it. It is nil without [WithTLS].
func (c *Cluster) WrongTLS() *tls.Config {
	certs := c.certs()
	if certs == nil {
		return nil
	}
	pool := x509.NewCertPool()
	pool.AddCert(certs.client.ca)
	pool.AddCert(certs.peer.ca)
	return &tls.Config{RootCAs: pool, Certificates: []tls.Certificate{certs.untrustedCA.pair}}
}

// IssueClient issues a certificate of the client CA. change modifies the default template, for
// example its validity, hosts or key usage. IssueClient fails the test without [WithTLS].
func (c *Cluster) IssueClient(change func(*x509.Certificate)) TLSFiles {
	c.tb.Helper()
	return c.issue(func(all *certs) *authority { return all.client }, change)
}

// IssuePeer is like [Cluster.IssueClient] for the peer CA. See also [TLSFiles.PeerFlags].
func (c *Cluster) IssuePeer(change func(*x509.Certificate)) TLSFiles {
	c.tb.Helper()
	return c.issue(func(all *certs) *authority { return all.peer }, change)
}

func (c *Cluster) issue(of func(*certs) *authority, change func(*x509.Certificate)) TLSFiles {
	c.tb.Helper()
	all := c.certs()
	if all == nil {
		c.tb.Fatal("etcdtest: cannot issue a certificate because the cluster has no CA: use WithTLS")
	}
	leaf := leafTemplate("changed")
	change(leaf)
	files, err := of(all).issue("changed-"+rand.Text(), leaf)
	if err != nil {
		c.tb.Fatalf("etcdtest: certificates: %v", err)
	}
	return files
}

// Config returns a client configuration that trusts the CA and presents the certificate.
func (f TLSFiles) Config() (*tls.Config, error) {
	pair, err := tls.LoadX509KeyPair(f.Cert, f.Key)
	if err != nil {
		return nil, err
	}
	ca, err := os.ReadFile(f.CA)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(ca) {
		return nil, fmt.Errorf("no certificate in %s", f.CA)
	}
	return &tls.Config{RootCAs: pool, Certificates: []tls.Certificate{pair}}, nil
}

// PeerFlags returns the flags that make a server use these files for incoming and outgoing peer
// connections. Pass them to [Server.StartArgs] or [WithArgs].
func (f TLSFiles) PeerFlags() []string { return tlsFlags("peer-", f) }

// ClientFlags is like [TLSFiles.PeerFlags] for the client port.
func (f TLSFiles) ClientFlags() []string { return tlsFlags("", f) }

// certs returns the cluster's certificates, or nil until a server uses TLS.
func (c *Cluster) certs() *certs {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.issued
}

// needCerts returns the cluster's certificates and issues them on the first call.
func (c *Cluster) needCerts() (*certs, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.issued != nil {
		return c.issued, nil
	}
	var err error
	c.issued, err = newCerts(filepath.Join(c.dir, "tls"))
	return c.issued, err
}

// certs holds the CAs of a cluster, each with its default certificate.
type certs struct {
	client, peer, untrustedCA *authority
}

type authority struct {
	dir   string
	ca    *x509.Certificate
	key   *ecdsa.PrivateKey
	pair  tls.Certificate
	files TLSFiles
}

func newCerts(dir string) (*certs, error) {
	var c certs
	for name, into := range map[string]**authority{"client": &c.client, "peer": &c.peer, "untrusted": &c.untrustedCA} {
		a, err := newAuthority(filepath.Join(dir, name), name)
		if err != nil {
			return nil, fmt.Errorf("etcdtest: certificates: %w", err)
		}
		*into = a
	}
	return &c, nil
}

func loopbacks() []net.IP {
	ips := []net.IP{net.IPv6loopback}
	for last := range byte(9) {
		ips = append(ips, net.IPv4(127, 0, 0, 1+last))
	}
	return ips
}

// certified reports whether the certificates are valid for host.
func certified(host string) bool {
	return host == "localhost" || slices.ContainsFunc(loopbacks(), net.ParseIP(host).Equal)
}

func (a *authority) config() *tls.Config {
	pool := x509.NewCertPool()
	pool.AddCert(a.ca)
	return &tls.Config{RootCAs: pool, Certificates: []tls.Certificate{a.pair}}
}

// server returns a server configuration that requests no client certificate.
func (a *authority) server() *tls.Config {
	return &tls.Config{Certificates: []tls.Certificate{a.pair}}
}

// newAuthority creates a CA and its default certificate.
func newAuthority(dir, name string) (*authority, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	der, err := x509.CreateCertificate(rand.Reader, caTemplate(name), caTemplate(name), &key.PublicKey, key)
	if err != nil {
		return nil, err
	}
	a := &authority{dir: dir, key: key}
	if a.ca, err = x509.ParseCertificate(der); err != nil {
		return nil, err
	}
	// Write the CA file only once. A starting server could read it while it is being rewritten.
	if err := writePEM(a.caFile(), "CERTIFICATE", der); err != nil {
		return nil, err
	}
	if a.files, err = a.issue("cert", leafTemplate(name)); err != nil {
		return nil, err
	}
	a.pair, err = tls.LoadX509KeyPair(a.files.Cert, a.files.Key)
	return a, err
}

func (a *authority) caFile() string { return filepath.Join(a.dir, "ca.pem") }

func writePEM(path, kind string, der []byte) error {
	return os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600)
}

// issue writes a certificate of the authority with a key of its own.
func (a *authority) issue(name string, leaf *x509.Certificate) (TLSFiles, error) {
	files := TLSFiles{
		CA:   a.caFile(),
		Cert: filepath.Join(a.dir, name+".pem"),
		Key:  filepath.Join(a.dir, name+"-key.pem"),
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return TLSFiles{}, err
	}
	der, err := x509.CreateCertificate(rand.Reader, leaf, a.ca, &key.PublicKey, a.key)
	if err != nil {
		return TLSFiles{}, err
	}
	keyDER, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		return TLSFiles{}, err
	}
	return files, errors.Join(writePEM(files.Cert, "CERTIFICATE", der), writePEM(files.Key, "EC PRIVATE KEY", keyDER))
}

func caTemplate(name string) *x509.Certificate {
	return &x509.Certificate{
		SerialNumber:          big.NewInt(1),
		Subject:               pkix.Name{CommonName: "etcdtest " + name + " authority"},
		NotBefore:             time.Now().Add(-time.Hour),
		NotAfter:              time.Now().Add(24 * time.Hour),
		IsCA:                  true,
		BasicConstraintsValid: true,
		KeyUsage:              x509.KeyUsageCertSign,
	}
}

func leafTemplate(name string) *x509.Certificate {
	return &x509.Certificate{
		SerialNumber: big.NewInt(2),
		Subject:      pkix.Name{CommonName: "etcdtest " + name},
		NotBefore:    time.Now().Add(-time.Hour),
		NotAfter:     time.Now().Add(24 * time.Hour),
		KeyUsage:     x509.KeyUsageDigitalSignature,
		ExtKeyUsage:  []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		DNSNames:     []string{"localhost"},
		IPAddresses:  loopbacks(),
	}
}
