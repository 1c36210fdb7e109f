package portcheck

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"time"

	"github.com/etcdjoin/etcdjoin/internal/peerurl"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/internal/tlsfiles"
	"github.com/etcdjoin/etcdjoin/manifest/internal/address"
)

// CheckClientTrust returns an error if TLS would fail between the caller and the new server's client port.
// The join would then refuse the promotion. An unreadable file passes, and so does a caller without TLS files.
func (s Server) CheckClientTrust(ctx context.Context, caller tlsfiles.Files, peerURLs []string) error {
	advertised := s.ClientURLs
	if caller == (tlsfiles.Files{}) || len(advertised) == 0 || peerurl.OnlyLocal(advertised, peerURLs) {
		return nil
	}
	if slices.ContainsFunc(advertised, func(raw string) bool { return !s.terminatesTLS(ctx, address.TCP(raw)) }) {
		return nil
	}
	if err := s.checkCallerCertificate(caller.CertFile); err != nil {
		return err
	}
	return s.checkServerCertificate(caller.TrustedCAFile)
}

// checkCallerCertificate returns an error if the new server would reject the caller's certificate, or the lack of one.
func (s Server) checkCallerCertificate(file string) error {
	server := s.ClientTLS
	if file == "" && (server.ClientCertAuth || server.TrustedCAFile != "") { // either setting makes etcd require one
		return reason.Advise(errors.New("the new server's client port would require a certificate, and this host presents none"),
			"set DialConfig.ClientTLS.CertFile and DialConfig.ClientTLS.KeyFile")
	}
	authorities, _ := s.readTLSFile(server.TrustedCAFile) // CheckKeys reports the error
	chain, _ := parseCertificates(tlsfiles.Reread(file))  // the file may also hold the key
	if lacksAuthority(verifyChain(chain, authorities, "")) {
		return reason.Advise(fmt.Errorf("the new server's client port would trust only %s, which lacks the CA of your certificate %s",
			server.TrustedCAFile, file), "add that CA to the file, or use a client certificate that all members accept")
	}
	return nil
}

// checkServerCertificate returns an error if the caller would reject the new server's certificate at each client URL.
func (s Server) checkServerCertificate(caFile string) error {
	file := s.ClientTLS.CertFile
	data, _ := s.readTLSFile(file)      // CheckKeys reports the error
	chain, _ := parseCertificates(data) // the file may also hold the key
	authorities := tlsfiles.Reread(caFile)
	var errs []error
	for _, raw := range s.ClientURLs {
		errs = append(errs, verifyChain(chain, authorities, address.Host(raw)))
	}
	if slices.Contains(errs, nil) {
		return nil
	}
	return reason.Advise(fmt.Errorf("the new server's client port would present %s, which this host rejects: %w", file, errs[0]),
		"give etcd a --cert-file that is valid for its client URLs, with its intermediate CAs, from a CA in "+caFile)
}

// terminatesTLS reports whether a client URL leads to a TLS listener of etcd itself. Another host, address or
// port may have a proxy with its own certificates.
func (s Server) terminatesTLS(ctx context.Context, u *url.URL) bool {
	if u.Scheme != "https" {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	addresses, _ := net.DefaultResolver.LookupHost(ctx, u.Hostname()) // returns an IP address without a request
	isElsewhere := func(ip string) bool { return !net.ParseIP(ip).IsLoopback() && !address.IsOwn(ip) }
	listens := func(ip string) bool {
		at := &url.URL{Host: net.JoinHostPort(ip, u.Port())}
		return slices.ContainsFunc(s.urls(listenClient), func(l *url.URL) bool { return l.Scheme == "https" && address.Accepts(l, at) })
	}
	return !slices.ContainsFunc(addresses, isElsewhere) && slices.ContainsFunc(addresses, listens)
}
