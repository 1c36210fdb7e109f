package network_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
)

func TestVotersWithNewNamePortOrAddressInPeerURLKeepWritesAndIDs(t *testing.T) {
	t.Parallel()
	c := startLiveCluster(t, setup{tool: withCommand, release: kit.NewestRelease, mutualTLS: true})
	named, otherPort, moved := c.voters[0], c.voters[1], c.voters[2]

	for _, h := range c.hosts() {
		h.setNames(allNames...)
	}
	c.updatePeerURL(named, "https://node-1:2380", "https://192.0.2.1:2380")
	c.restart(named)

	// This host reboots between steps 3 and 4.
	joinAtBoot := c.command(otherPort, join)
	c.updatePeerURL(otherPort, "https://192.0.2.2:2480", "https://192.0.2.2:2480")
	otherPort.signal("KILL")
	assert.Contains(t, otherPort.fail(joinAtBoot), "peer URL changed")
	c.restart(otherPort)

	moved.run("ip address add 192.0.2.13/24 dev eth0")
	c.ca.issue(moved.host, "peer", withAddress("192.0.2.13"))
	c.updatePeerURL(moved, "https://192.0.2.13:2380", "https://192.0.2.13:2380")
	c.restart(moved)

	c.check()
	assert.Regexp(t, served, c.app.curl(asPeer, "https://node-1:2380"))
	assert.Regexp(t, portClosed, c.app.curl(asPeer, "https://192.0.2.2:2380"))
	assert.Regexp(t, portClosed, c.app.curl(asPeer, "https://192.0.2.3:2380"))
}

func TestWrongChangeOfPeerURLIsReportedAndCanBeUndone(t *testing.T) {
	t.Parallel()
	c := startLiveCluster(t, setup{tool: withCommand, release: kit.NewestRelease})
	n := c.voters[2]
	const oldURL, newURL = "http://192.0.2.3:2380", "http://third:2380"

	// The operator skips etcdctl member update.
	n.member.Peer = urlsAt("http://%s:2480", n.ip)
	n.member.ListenPeer = n.member.Peer
	out := n.fail(c.command(n, "restart"))
	assert.Regexp(t, "peer URL changed.*etcd was not restarted", out)
	assert.Regexp(t, "correct the peer URL to "+oldURL+".*docs/procedures/changes.md", hintIn(out))

	// Only this host resolves the new name.
	n.setNames(n.ip + " third")
	c.updatePeerURL(n, newURL, oldURL)
	assert.Regexp(t, "no other voter can connect to its peer port.*keeps running", n.fail(c.command(n, "restart")))
	c.updatePeerURL(n, oldURL, oldURL)
	c.restart(n)
	c.check()
}

func TestClusterWithNewClientPortKeepsWritesAndVoters(t *testing.T) {
	t.Parallel()
	c := startLiveCluster(t, setup{tool: withCommand, release: kit.NewestRelease})
	c.addClientURLs("http://%s:2479")
	c.removeOldClientURLs("http://%s:2479")
	c.check()
	for _, url := range c.voterURLs("http://%s:2379") {
		assert.Regexp(t, portClosed, c.app.curl("", url))
	}
}
