package network_test

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/internal/tests/certs"
)

// authority is a root or intermediate CA.
type authority struct {
	t    *testing.T
	pair certs.Pair
}

func newAuthority(t *testing.T, name string) authority {
	return authority{t: t}.intermediate(name, nil)
}

func (ca authority) intermediate(name string, change func(*x509.Certificate)) authority {
	template := &x509.Certificate{Subject: pkix.Name{CommonName: name}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign}
	return ca.sign(template, change)
}

func (ca authority) sign(template *x509.Certificate, change func(*x509.Certificate)) authority {
	template.NotBefore, template.NotAfter = time.Now().Add(-time.Hour), time.Now().Add(24*time.Hour)
	if change != nil {
		change(template)
	}
	pair, err := certs.Issue(template, ca.pair.Certificate)
	require.NoError(ca.t, err)
	return authority{ca.t, pair}
}

func (ca authority) pem() string { return string(ca.pair.CertPEM) }

// issue writes FILE.crt and FILE.key for the host's name and address. chain follows the certificate.
func (ca authority) issue(h *host, file string, change func(*x509.Certificate), chain ...authority) {
	leaf := ca.sign(&x509.Certificate{
		Subject:     pkix.Name{CommonName: h.name},
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		IPAddresses: []net.IP{net.ParseIP(h.ip), net.IPv4(127, 0, 0, 1)},
		DNSNames:    []string{h.name, "localhost"},
	}, change)
	text := leaf.pem()
	for _, above := range chain {
		text += above.pem()
	}
	h.writeFile(file+".crt", text)
	h.writeFile(file+".key", string(leaf.pair.KeyPEM))
}

// equip gives each host the CA file and correct certificates.
func (ca authority) equip(hosts ...*host) {
	for _, h := range hosts {
		h.writeFile("ca.crt", ca.pem())
		for _, file := range []string{"client", "server", "peer"} {
			ca.issue(h, file, nil)
		}
	}
}

func (h *host) writeFile(file, text string) {
	h.t.Helper()
	require.NoError(h.t, os.WriteFile(filepath.Join(h.dir, file), []byte(text), 0o600))
}

const (
	etcdjoinWithTLS = "etcdjoin --endpoints=https://192.0.2.1:2379 --timeout=3m --cacert=ca.crt --cert=client.crt --key=client.key "
	peerFlags       = "--peer-cacert=ca.crt --peer-cert=peer.crt --peer-key=peer.key "
)

// commandWithTLS is like command, with client certificates on both ports.
func (h *host) commandWithTLS(subcommand string) string {
	return fmt.Sprintf("%s%s %s https://%s:2380 --exec etcd -- --data-dir=$PWD/data --election-timeout=3000 "+
		"--listen-peer-urls=https://%s:2380 --listen-client-urls=https://%[5]s:2379 "+
		"--client-cert-auth --trusted-ca-file=$PWD/ca.crt --cert-file=$PWD/server.crt --key-file=$PWD/server.key "+
		"--peer-client-cert-auth --peer-trusted-ca-file=$PWD/ca.crt --peer-cert-file=$PWD/peer.crt --peer-key-file=$PWD/peer.key",
		etcdjoinWithTLS+peerFlags, subcommand, h.name, h.advertises, h.listens)
}

// hostsWithTLS returns n hosts with correct certificates. The first ones are voters.
func hostsWithTLS(t *testing.T, n, voters int) (hosts []*host, ca authority, lastOutput string) {
	hosts, ca = newHosts(t, buildPrograms(t, "3.7.5"), n), newAuthority(t, "root")
	ca.equip(hosts...)
	lastOutput = hosts[0].run(hosts[0].commandWithTLS("init"))
	for _, h := range hosts[1:voters] {
		lastOutput = h.run(h.commandWithTLS(join))
	}
	return hosts, ca, lastOutput
}

func onlyServerAuth(c *x509.Certificate) {
	c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
}
