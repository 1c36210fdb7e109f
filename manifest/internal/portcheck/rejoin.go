package portcheck

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/etcdjoin/etcdjoin/internal/openport"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/manifest/internal/address"
)

// This file recognises a new host that has a copy of another host's configuration. Its empty data directory looks like
// the lost data of that host's voter, so a rejoin would remove a voter whose data is intact.

const copiedHint = "if this host has a copy of another host's configuration, give it a name and URLs of its own; "

// CheckOwnCertificate returns an error if the members would reject the peer certificate, because it is for another address.
// A proxy with a certificate of its own may be in between, so no server must present one at the peer URL.
func (s Server) CheckOwnCertificate(ctx context.Context) error {
	files := s.PeerTLS
	err := s.checkKeyPair(files.CertFile, files.KeyFile, s.PeerURLs, false)
	wrongHost, found := errors.AsType[x509.HostnameError](err)
	if !found || files.TrustedCAFile == "" || !namesRemoteHost(wrongHost.Certificate) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	_, cert := s.dialCertificate()
	mayWork := func(peerURL string) bool {
		u := address.TCP(peerURL)
		if u.Scheme != "https" || !s.serves(u) || wrongHost.Certificate.VerifyHostname(u.Hostname()) == nil || cert == nil {
			return true
		}
		chain, _, _ := openport.Handshake(ctx, peerURL, cert)
		return len(chain) > 0
	}
	if slices.ContainsFunc(s.PeerURLs, mayWork) {
		return nil
	}
	err = fmt.Errorf("the voter with this peer URL may belong to another host, because etcd's peer-cert-file %s %w", files.CertFile, err)
	return reason.Advise(reason.Within(reason.ErrAddress, err), copiedHint+"otherwise add that address to the certificate")
}

// namesRemoteHost reports whether cert has another name or address than those of localhost.
func namesRemoteHost(cert *x509.Certificate) bool {
	names := slices.Clone(cert.DNSNames)
	for _, ip := range cert.IPAddresses {
		names = append(names, ip.String())
	}
	return slices.ContainsFunc(names, func(name string) bool { return !address.IsLocalhost("https://" + address.JoinPort(name, "1")) })
}

// CheckOwnAddresses returns an error if this host lacks a listen address. That error is provisional, because an address can
// come late at a boot. The check needs evidence that this program sees the network of etcd: sharesNetwork, or another listen address.
func (s Server) CheckOwnAddresses(ctx context.Context, sharesNetwork bool) error {
	missing := s.missingAddresses(ctx)
	if len(missing) == 0 || !(Succession{Next: s, Child: sharesNetwork}).sharesNetwork(ctx) {
		return nil
	}
	err := fmt.Errorf("the voter with this peer URL may belong to another host, because this host lacks etcd's listen address %s", strings.Join(missing, ", "))
	return reason.Advise(reason.Provisional(reason.Within(reason.ErrAddress, err)), copiedHint+"otherwise repeat the call when the host has that address")
}

// missingAddresses returns the listen addresses that this program cannot bind, because its network lacks them.
func (s Server) missingAddresses(ctx context.Context) (missing []string) {
	for _, u := range s.Listeners() {
		if errors.Is(bindListener(ctx, u), syscall.EADDRNOTAVAIL) && !slices.Contains(missing, u.Hostname()) {
			missing = append(missing, u.Hostname())
		}
	}
	return missing
}
