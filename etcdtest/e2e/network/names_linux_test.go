package network_test

import (
	"crypto/x509"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

var threeNames = []string{"192.0.2.1 node-1", "192.0.2.2 node-2", "192.0.2.3 node-3"}

// loseNameServer delays each lookup on h by 30 seconds, as when the first name server is down.
func (h *host) loseNameServer(server *host) {
	server.drop("udp dport 53")
	h.run(`printf 'nameserver ` + server.ip + `\nsearch .\noptions attempts:1 timeout:30\n' >resolv.conf
		mount --bind resolv.conf /etc/resolv.conf
		echo "hosts: dns files" >nsswitch.conf`)
}

// The caller reaches each client port, as through published ports, but cannot resolve the advertised names.
func TestDeadVoterIsRemovedIfOnlyEndpointsReachTheOthers(t *testing.T) {
	t.Parallel()
	const command = "etcdjoin --endpoints=http://192.0.2.1:2379,http://192.0.2.2:2379,http://192.0.2.3:2379 --timeout=2m "
	hosts := newHosts(t, buildPrograms(t, "3.7.5"), 4)
	voters, outside := hosts[:3], hosts[3]
	for _, h := range voters {
		h.setNames(threeNames...)
		h.advertises = h.name
	}
	formCluster(voters...)
	assert.Contains(t, outside.run(command+"status"), "tolerated failures: 1")
	voters[2].run("ip link set eth0 down")
	outside.run(command + "remove node-3")
	assert.Contains(t, outside.run(command+"status"), "voters: 2")
}

func TestHintNamesSlowLookupIfFirstNameServerIsDown(t *testing.T) {
	t.Parallel()
	hosts := newHosts(t, buildPrograms(t, "3.7.5"), 2)
	formCluster(hosts[0])
	h := hosts[1]
	h.setNames(threeNames...)
	h.loseNameServer(hosts[0])
	assert.Contains(t, hintIn(h.fail("etcdjoin --endpoints=http://node-1:2379 status")), "DNS")
	h.run(etcdjoin + "status") // control: the address works
}

// The renewed certificates have only names, so a stopped member is moved from its address to its name (etcd #15917).
func TestAddressUpdateNamesCertificateThatHidesLeader(t *testing.T) {
	t.Parallel()
	hosts, ca, _ := hostsWithTLS(t, 3, 3)
	for _, voter := range hosts {
		voter.setNames(threeNames...)
		ca.issue(voter, "server", func(c *x509.Certificate) { c.IPAddresses = nil })
	}
	h := hosts[2]
	h.run("kill -KILL $(pidof etcd); sleep 3")
	h.advertises = h.name
	update := strings.Replace(h.commandWithTLS(join+" --update-address"), "https://192.0.2.1:2379", "https://node-1:2379", 1)
	assert.Regexp(t, "it may be alive: .*x509.*Next: .*add the IP address to the certificate", h.fail(update))

	for _, voter := range hosts[:2] {
		ca.issue(voter, "server", nil)
	}
	h.run(update) // control: nothing else is wrong
}
