package portcheck

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"net/http"
	"slices"
)

// PeerLimits holds the settings with which etcd restricts its peer connections, beside its CA.
type PeerLimits struct {
	AllowedCNs, AllowedHostnames []string
	CipherSuites                 []string
	MinVersion, MaxVersion       string // such as "TLS1.3"; "" for the default
	SkipsAddress                 bool   // a caller's certificate may lack its address
	HasRevocationList            bool
}

// peerTLS returns the TLS settings with which etcd serves and dials its peers. serving is nil if etcd has no certificate.
// It fails if those settings might accept a connection that etcd rejects.
func (s Server) peerTLS(limits PeerLimits) (serving, dialling *tls.Config, _ error) {
	// Without a CA file, etcd trusts the CAs of its image. Those are unknown, so the empty pool trusts no server.
	dialling = limits.config()
	dialling.RootCAs = x509.NewCertPool()
	files := s.PeerTLS
	if files == (TLS{}) {
		return nil, dialling, nil
	}
	if limits.HasRevocationList {
		return nil, nil, errors.New("only etcd reads its revocation list")
	}
	authorities, caErr := s.readTLSFile(files.TrustedCAFile)
	cert, certErr := s.readTLSFile(files.CertFile)
	key, keyErr := s.readTLSFile(files.KeyFile)
	pair, pairErr := tls.X509KeyPair(cert, key)
	if err := errors.Join(caErr, certErr, keyErr, pairErr); err != nil {
		return nil, nil, err
	}
	dialling.RootCAs.AppendCertsFromPEM(authorities)
	if _, own := s.dialCertificate(); own != nil {
		dialling.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return own, nil }
	}
	serving = limits.config()
	serving.Certificates = []tls.Certificate{pair}
	serving.ClientCAs, serving.ClientAuth = dialling.RootCAs, tls.RequireAndVerifyClientCert
	return serving, dialling, nil
}

// config returns the settings that apply in both directions.
func (l PeerLimits) config() *tls.Config {
	versions := map[string]uint16{"TLS1.2": tls.VersionTLS12, "TLS1.3": tls.VersionTLS13}
	config := &tls.Config{MinVersion: tls.VersionTLS12, MaxVersion: versions[l.MaxVersion], VerifyConnection: l.checkNames}
	config.MinVersion = max(config.MinVersion, versions[l.MinVersion])
	if len(l.CipherSuites) > 0 {
		config.CipherSuites = []uint16{} // nil would allow the default suites
	}
	for _, suite := range tls.CipherSuites() {
		if slices.Contains(l.CipherSuites, suite.Name) {
			config.CipherSuites = append(config.CipherSuites, suite.ID)
		}
	}
	return config
}

// checkNames returns an error if the verified certificate of a peer has none of the allowed names.
func (l PeerLimits) checkNames(connection tls.ConnectionState) error {
	cert := connection.PeerCertificates[0]
	hasHostname := func(name string) bool { return cert.VerifyHostname(name) == nil }
	lacksCN := len(l.AllowedCNs) > 0 && !slices.Contains(l.AllowedCNs, cert.Subject.CommonName)
	lacksHostname := len(l.AllowedHostnames) > 0 && !slices.ContainsFunc(l.AllowedHostnames, hasHostname)
	if lacksCN || lacksHostname {
		return errors.New("the peer's certificate has no allowed name")
	}
	return nil
}

// admitsAddress reports whether etcd certainly accepts the caller's certificate from the caller's address.
func (l PeerLimits) admitsAddress(ctx context.Context, call *http.Request) bool {
	if call.TLS == nil || l.SkipsAddress {
		return true
	}
	cert := call.TLS.PeerCertificates[0]
	from, _, _ := net.SplitHostPort(call.RemoteAddr) // a TCP address has a port
	leadsToCaller := func(name string) bool {
		addresses, _ := net.DefaultResolver.LookupHost(ctx, name) // a failed lookup is no evidence
		return slices.Contains(addresses, from)
	}
	hasNoName := len(cert.IPAddresses)+len(cert.DNSNames) == 0
	return hasNoName || cert.VerifyHostname(from) == nil || slices.ContainsFunc(cert.DNSNames, leadsToCaller)
}
