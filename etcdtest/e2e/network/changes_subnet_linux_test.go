package network_test

import (
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/etcdtools"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
)

// inNewSubnet returns the address that replaces an address of newHosts.
func inNewSubnet(address string) string {
	return strings.Replace(address, "192.0.2.", "198.51.100.", 1)
}

func (c *liveCluster) issueForBothSubnets(h *host) {
	for _, file := range []string{"peer", "server"} {
		c.ca.issue(h, file, withAddress(inNewSubnet(h.ip)))
	}
}

func TestClusterWithMutualTLSThatMovesToNewSubnetKeepsWritesAndVoters(t *testing.T) {
	withEachTool(t, func(t *testing.T, s setup) {
		s.mutualTLS, s.metrics = true, true
		c := startLiveCluster(t, s)
		for _, h := range c.hosts() {
			c.issueForBothSubnets(h)
		}
		for _, h := range c.hosts() {
			h.run("ip address add " + inNewSubnet(h.ip) + "/24 dev eth0")
		}
		c.changePeerURLs([]string{"https://198.51.100.1:2380", "https://198.51.100.2:2380", "https://198.51.100.3:2380"})
		c.check() // the client URLs are unchanged

		oldAddress := map[*host]string{}
		for _, h := range c.hosts() {
			oldAddress[h], h.ip = h.ip, inNewSubnet(h.ip)
		}
		for _, n := range c.voters {
			n.member.Metrics = urlsAt("http://%s:2381", n.ip)
		}
		c.addClientURLs("https://%s:2379")
		c.removeOldClientURLs("https://%s:2379")

		for h, old := range oldAddress {
			h.run("ip address delete " + old + "/24 dev eth0")
			assert.NotContains(t, h.run("ip -4 -brief address"), "192.0.2.")
		}
		c.ca.equip(c.hosts()...) // only for the new addresses
		c.app.reconnect()
		c.reboot(c.voters[1])
		c.check()
	})
}

// The other voters connect to the new URL from their own new addresses, which their certificates lack.
func TestFirstVoterInNewSubnetRejectsOthersUntilTheirCertificatesHaveNewAddresses(t *testing.T) {
	t.Parallel()
	c := startLiveCluster(t, setup{tool: withCommand, release: kit.NewestRelease, mutualTLS: true})
	n := c.voters[2]
	c.issueForBothSubnets(n.host)
	for _, h := range c.hosts() {
		h.run("ip address add " + inNewSubnet(h.ip) + "/24 dev eth0")
	}
	url := "https://" + inNewSubnet(n.ip) + ":2380"
	c.updatePeerURL(n, url, url)
	assert.Contains(t, n.fail(c.command(n, "restart")), "no other voter can connect to its peer port")
	n.run(`timeout 120 sh -c 'until grep -q "rejected connection.*198.51.100.[12].*does not match" data.etcdjoin.log; do sleep 0.1; done'`)

	for _, h := range c.hosts() {
		c.issueForBothSubnets(h)
	}
	c.restart(n)
	c.check()
}

func TestClusterThatHasLostAllAddressesNeedsRebuildAndKeepsEarlierWrites(t *testing.T) {
	t.Parallel()
	c := startLiveCluster(t, setup{tool: withCommand, release: kit.NewestRelease})
	for range 10 {
		c.app.awaitWrite()
	}
	acknowledged := c.check()
	c.app.awaitWrite() // a rebuild can lose the last write
	for _, h := range c.hosts() {
		h.run("ip address delete " + h.ip + "/24 dev eth0; ip address add " + inNewSubnet(h.ip) + "/24 dev eth0")
		h.ip = inNewSubnet(h.ip)
	}
	c.dial.Endpoints = c.voterURLs("http://%s:2379")
	for _, n := range c.voters {
		n.signal("KILL")
		m := &n.member
		m.Peer, m.Client = urlsAt("http://%s:2380", n.ip), urlsAt("http://%s:2379", n.ip)
		m.ListenPeer, m.ListenClient = m.Peer, m.Client
	}

	var joins sync.WaitGroup
	for _, n := range c.voters {
		joins.Go(func() {
			out, err := n.try(c.command(n, shortJoin+" --update-address"))
			assert.Error(t, err)
			assert.Regexp(t, "this member needs a quorum with .*timed out. Membership not changed.*docs/procedures/recovery.md", out)
		})
	}
	joins.Wait()

	first := c.voters[0]
	out := first.run(c.command(first, "rebuild --yes --etcdutl="+etcdtools.Restorer(t, kit.NewestRelease)))
	archiveOldData := regexp.MustCompile(`--archive-cluster \w+`).FindString(out)
	require.NotEmpty(t, archiveOldData)
	for _, n := range c.voters[1:] {
		c.call(n, join+" "+archiveOldData)
	}
	c.useEndpoints(c.dial.Endpoints)
	for _, n := range c.voters {
		n.id = c.listedID(n)
	}
	c.checkState(acknowledged)
}
