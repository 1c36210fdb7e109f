package portcheck

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/classify"
	"github.com/etcdjoin/etcdjoin/internal/errtype"
	"github.com/etcdjoin/etcdjoin/internal/openport"
	"github.com/etcdjoin/etcdjoin/internal/probe"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/manifest/internal/address"
	"github.com/etcdjoin/etcdjoin/manifest/internal/finding"
)

// CheckPeerTrust returns an error if one of the voters and the new server would reject each other's peer certificate.
// A voter that is unreachable or does not respond results in a doubt.
func (s Server) CheckPeerTrust(ctx context.Context, voters []cluster.Seen) error {
	file, cert := s.dialCertificate()
	if cert == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	found := finding.All(probe.All(voters, func(m cluster.Seen) error { return s.checkTrustOf(ctx, m.Member, file, cert) })...)
	return cmp.Or(cmp.Or(finding.Faults(found)...), found) // each voter would report the same fault
}

// checkTrustOf returns nil if TLS may work at one of the voter's peer URLs. file holds cert.
func (s Server) checkTrustOf(ctx context.Context, voter cluster.Member, file string, cert *tls.Certificate) (err error) {
	caFile := s.PeerTLS.TrustedCAFile
	authorities, _ := s.readTLSFile(caFile) // CheckKeys reports the error
	for _, peerURL := range voter.PeerURLs {
		switch chain, rejected, failed := openport.Handshake(ctx, peerURL, cert); {
		case rejected:
			err = reason.Advise(fmt.Errorf("the new server would present %s, but %s rejects that certificate", file, voter),
				"use a peer certificate that all voters accept, with its intermediate CAs and an allowed name; "+
					"if its CA is new, restart that voter, because etcd reads its CA file only at its start")
		case classify.ClosedAfterHandshake(failed) && s.namesOtherAddresses(ctx, cert.Leaf):
			err = reason.Advise(fmt.Errorf("the new server would present %s, which lacks this host's peer address, and %s closes its connection", file, voter),
				"use this host's own peer certificate, or add that address to it")
		case lacksAuthority(verifyChain(chain, authorities, "")):
			err = reason.Advise(fmt.Errorf("the new server would trust only %s, which lacks the CA of the peer certificate of %s", caFile, voter),
				"keep that CA in the file until all voters have new certificates")
		case errtype.Has[tls.RecordHeaderError](failed):
			return finding.Advise(fmt.Errorf("%s serves plain HTTP at %s, so the new server cannot connect to it", voter, peerURL),
				"if the new server does not catch up, give all members their http peer URLs again with etcdctl member update, "+
					"and follow docs/procedures/changes.md")
		case failed != nil:
			return finding.Doubtf("cannot check that %s and the new server trust each other's peer CA: %s: %w", voter, peerURL, failed)
		default:
			return nil
		}
	}
	return err
}

// namesOtherAddresses reports whether cert lacks the address of a peer URL that this program can bind. The program then
// connects from etcd's network, so a voter treats both alike. etcd accepts a certificate without any name from each address.
func (s Server) namesOtherAddresses(ctx context.Context, cert *x509.Certificate) bool {
	lacks := func(u *url.URL) bool { return cert.VerifyHostname(u.Hostname()) != nil && isOwnAddress(ctx, u) }
	return len(cert.IPAddresses)+len(cert.DNSNames) > 0 && slices.ContainsFunc(address.All(s.PeerURLs), lacks)
}

// verifyChain verifies the certificates of a server at host, or of any holder if host is empty, with a CA file.
// It returns nil if one of the two has no certificate.
func verifyChain(chain []*x509.Certificate, authorities []byte, host string) error {
	roots, _ := parseCertificates(authorities) // CheckKeys reports the error
	if len(chain) == 0 || len(roots) == 0 {
		return nil
	}
	options := x509.VerifyOptions{DNSName: host, Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool()}
	for _, root := range roots {
		options.Roots.AddCert(root)
	}
	for _, cert := range chain {
		if cert.SignatureAlgorithm == x509.SHA1WithRSA || cert.SignatureAlgorithm == x509.ECDSAWithSHA1 {
			return nil // this program cannot verify the signature, but an etcd from an older Go can
		}
		options.Intermediates.AddCert(cert)
	}
	_, err := chain[0].Verify(options)
	return err
}

func lacksAuthority(err error) bool { return errtype.Has[x509.UnknownAuthorityError](err) }

// parseCertificates returns the certificates in a PEM file, and an error if it has another block, such as a key or a
// revocation list. Like etcd in a CA file, it ignores the label of a block. It skips an invalid block with the label
// CERTIFICATE, because an etcd from an older Go accepts some of those, for example with a negative serial number.
func parseCertificates(data []byte) (all []*x509.Certificate, err error) {
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		if cert, cause := x509.ParseCertificate(block.Bytes); cause == nil {
			all = append(all, cert)
		} else if block.Type != "CERTIFICATE" {
			err = fmt.Errorf("has a block of the type %s, on which etcd exits: %w", reason.Shown(block.Type), cause)
		}
	}
	return all, err
}

// dialCertificate returns the certificate with which etcd dials its peers, and its file. The certificate is
// nil if there is none, or if the files are faulty, which CheckKeys reports.
func (s Server) dialCertificate() (file string, _ *tls.Certificate) {
	files := s.PeerTLS
	file = cmp.Or(files.ClientCertFile, files.CertFile)
	cert, _ := s.readTLSFile(file)
	key, _ := s.readTLSFile(cmp.Or(files.ClientKeyFile, files.KeyFile))
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		return file, nil
	}
	return file, &pair
}
