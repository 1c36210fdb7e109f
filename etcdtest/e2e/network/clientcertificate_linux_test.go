package network_test

import (
	"crypto/x509"
	"net"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// etcd resolves the names in a certificate before it responds on a peer port. The voters' name server is unreachable.
func TestJoinWithOnlyClientCertificateWorksIfVotersCannotResolveItsName(t *testing.T) {
	t.Parallel()
	hosts, ca, _ := hostsWithTLS(t, 2, 1)
	for _, h := range hosts {
		h.drop("udp dport 53")
		h.run(`echo "hosts: files dns" >nsswitch.conf; echo "nameserver 192.0.2.2" >resolv.conf; mount --bind resolv.conf /etc/resolv.conf`)
	}
	hosts[0].run("kill $(pidof etcd); while pidof -q etcd; do sleep 0.1; done")
	hosts[0].run(hosts[0].commandWithTLS(join))
	h := hosts[1]
	ca.issue(h, "client", func(c *x509.Certificate) { c.IPAddresses, c.DNSNames = nil, []string{"admin.example"} })
	h.run(withoutPeerFlags(h.commandWithTLS(join + " --timeout=45s")))
}

// The peer certificates come from a CA of the system, and the client ports have their own CA.
// A firewall hides the client port of one voter. The peer ports admit any client, so only etcd itself founds this cluster.
func TestJoinWithoutPeerTLSTrustsSystemCAsOnPeerPorts(t *testing.T) {
	t.Parallel()
	hosts := newHosts(t, buildPrograms(t, "3.7.5"), 3)
	system := newAuthority(t, "system")
	newAuthority(t, "clients").equip(hosts...)
	command := func(h *host, subcommand string) string {
		system.issue(h, "peer", nil)
		h.writeFile("system.crt", system.pem())
		return "SSL_CERT_FILE=$PWD/system.crt " +
			strings.Replace(withoutPeerFlags(h.commandWithTLS(subcommand)), "--peer-client-cert-auth --peer-trusted-ca-file=$PWD/ca.crt", "", 1)
	}
	founder := hosts[0]
	found := command(founder, "init")
	assert.Contains(t, founder.fail(found), "would admit any client at https://192.0.2.1:2380")
	_, flags, _ := strings.Cut(found, " -- ")
	founder.run("SSL_CERT_FILE=$PWD/system.crt etcd --name=node-1 --initial-advertise-peer-urls=https://192.0.2.1:2380 " +
		"--advertise-client-urls=https://192.0.2.1:2379 " + flags + ` >etcd.log 2>&1 &
		timeout 120 sh -c 'until grep -qs "serving client traffic" etcd.log; do sleep 0.1; done'`)

	assert.NotContains(t, hosts[1].run(command(hosts[1], join)), "reject")
	hosts[1].drop("iif eth0 tcp dport 2379")
	hosts[2].run(command(hosts[2], join+" --timeout=30s"))
}

// The client certificate is from the members' CA, but for another address. So a peer port closes the connection.
func TestJoinWithOnlyClientCertificateReportsServerAtItsPeerURL(t *testing.T) {
	t.Parallel()
	hosts, ca, _ := hostsWithTLS(t, 3, 1)
	h, other := hosts[1], hosts[2]
	other.run(strings.Replace(other.commandWithTLS("init"), "//192.0.2.1:", "//192.0.2.3:", 1))
	ca.issue(h, "client", func(c *x509.Certificate) { c.IPAddresses, c.DNSNames = []net.IP{net.IPv4(198, 51, 100, 9)}, nil })
	out, _ := h.try(etcdjoinWithTLS + "add node-2 https://192.0.2.3:2380 --timeout=30s")
	assert.Regexp(t, "in use", out)
}
