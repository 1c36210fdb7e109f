package network_test

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// hintIn returns the advice of the command's error.
func hintIn(out string) string { return out[max(strings.LastIndex(out, "Next:"), 0):] }

// addAddressToLoopback has the effect of hairpin NAT.
func (h *host) addAddressToLoopback() { h.run("ip address add " + h.ip + "/32 dev lo") }

// The learner is healthy and every other host reaches it. Only its own host cannot use the public address.
func TestHostBehindNATWithoutHairpinIsAdvisedToAddItsAddress(t *testing.T) {
	t.Parallel()
	hosts := newHosts(t, buildPrograms(t, "3.7.5"), 3)
	formCluster(hosts[0])
	h := hosts[1]
	putBehindNAT(h, hosts[2])
	assert.Regexp(t, "NAT.*interface lo.*etcdjoin promote from another host", hintIn(h.fail(h.command(join+" --timeout=25s"))))
	h.addAddressToLoopback()
	h.run(h.command(join))
}

// useSourceAddress lets h use another source address for its connections to target, as masquerading does.
func (h *host) useSourceAddress(source string, target *host) {
	h.run(fmt.Sprintf("ip address add %s/24 dev eth0; ip route add %s/32 dev eth0 src %[1]s", source, target.ip))
}

func withAddress(address string) func(*x509.Certificate) {
	return func(c *x509.Certificate) { c.IPAddresses = append(c.IPAddresses, net.ParseIP(address)) }
}

// The learner rejects the leader, and logs why. The certificate to correct is the leader's.
func TestOneWayAdviceLeadsToLeadersCertificateThatLacksSourceAddress(t *testing.T) {
	t.Parallel()
	hosts, ca, _ := hostsWithTLS(t, 2, 1)
	leader, h := hosts[0], hosts[1]
	leader.useSourceAddress("192.0.2.101", h)
	out, err := h.try(h.commandWithTLS(join + " --timeout=25s"))
	if err == nil { // a connection that etcd has yet to reject counts in the socket table, so the report can follow the promotion
		assert.Regexp(t, `(?m)^one way .*the leader cannot connect`, out)
	} else {
		assert.Contains(t, out, "one-way connection")
		assert.Regexp(t, "leader's certificate", hintIn(out))
	}

	ca.issue(leader, "peer", withAddress("192.0.2.101"))
	h.run(h.commandWithTLS(join)) // control: nothing else is wrong
}

func TestWarningOfClosedClientPortNamesItsMember(t *testing.T) {
	t.Parallel()
	hosts := newHosts(t, buildPrograms(t, "3.7.5"), 3)
	formCluster(hosts[:2]...)
	hosts[1].drop("iif eth0 tcp dport 2379")
	time.Sleep(20 * time.Second) // a voter that was just added counts as starting
	out := hosts[2].run(hosts[2].command(join))
	assert.Regexp(t, `(?m)^warning .*using its peer port`, out)
	assert.Regexp(t, `(?m)^warning .*(node-2|192\.0\.2\.2)`, out)
}

// The flags name the right files in each case, so the advice must say what to look for in them.
func TestRejectionAtPeerPortNamesWhatToCheckInCertificate(t *testing.T) {
	t.Parallel()
	hosts, ca, _ := hostsWithTLS(t, 2, 1)
	h := hosts[1]
	issuing, forServers := ca.intermediate("issuing", nil), ca.intermediate("for servers", onlyServerAuth)
	future := func(c *x509.Certificate) { c.NotBefore = time.Now().Add(time.Hour) }
	for _, c := range []struct {
		fault string
		issue func()
		want  string
	}{
		{"it lacks clientAuth", func() { ca.issue(h, "peer", onlyServerAuth) }, "usage|clientAuth"},
		{"its CA lacks clientAuth", func() { forServers.issue(h, "peer", nil, forServers) }, "usage|clientAuth"},
		{"it is not valid yet", func() { ca.issue(h, "peer", future) }, "clock"},
		{"its file lacks the intermediate CA", func() { issuing.issue(h, "peer", nil) }, "intermediate|chain"},
	} {
		c.issue()
		out := h.fail(h.commandWithTLS(join))
		assert.Contains(t, out, "Cluster not changed", c.fault)
		assert.Regexp(t, c.want, hintIn(out), c.fault)
	}
	issuing.issue(h, "peer", nil, issuing)
	h.run(h.commandWithTLS(join)) // control
}

func TestEncryptedKeyIsCalledEncrypted(t *testing.T) {
	t.Parallel()
	hosts, ca, _ := hostsWithTLS(t, 2, 1)
	h := hosts[1]
	encrypted := string(pem.EncodeToMemory(&pem.Block{Type: "ENCRYPTED PRIVATE KEY", Bytes: []byte("unreadable without the passphrase")}))
	for _, file := range []string{"client.key", "server.key"} {
		h.writeFile(file, encrypted)
		out := strings.ReplaceAll(h.fail(h.commandWithTLS(join)), h.dir, "") // the path has the test's name
		assert.Regexp(t, "(?i)encrypted|passphrase", out, file)
		ca.equip(h)
	}
	h.run(h.commandWithTLS(join)) // control
}
