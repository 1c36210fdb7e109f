package network_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
)

// usePeerTLSAtOnce gives n the TLS files and an https peer URL in one step, which the procedure forbids.
func (c *liveCluster) usePeerTLSAtOnce(n *liveNode) {
	c.dial.PeerTLS, n.member.PeerTLS = callerFiles("peer"), n.serverFiles("peer")
	n.member.Peer = urlsAt("https://%s:2380", n.ip)
	n.member.ListenPeer = n.member.Peer
}

var shortLog = map[string]string{"snapshot-count": "20", "snapshot-catchup-entries": "20"}

// stopUntilLogIsCompacted stops the etcd of n, and waits for more writes than a leader with shortLog keeps.
func (c *liveCluster) stopUntilLogIsCompacted(n *liveNode) {
	c.t.Helper()
	n.signal("TERM")
	for range 50 {
		c.app.awaitWrite()
	}
}

// One host moves to TLS before the others have the peer CA. It has missed so many writes that it needs a snapshot.
func TestVoterThatLeaderCannotSendSnapshotToIsAdvisedToUndoItsPeerURL(t *testing.T) {
	t.Parallel()
	c := startLiveCluster(t, setup{tool: withCommand, release: kit.NewestRelease, settings: shortLog})
	n := c.voters[2]
	plain := n.member
	c.stopUntilLogIsCompacted(n)
	c.usePeerTLSAtOnce(n)
	hint := hintIn(n.fail(c.command(n, join+" --update-address --timeout=70s"))) // it first waits 30 s for the old server
	assert.Regexp(t, "^Next: the leader could not connect to its peer port.*docs/procedures/changes.md", hint)

	c.etcdctl(c.dial.Endpoints[:2], "member update "+n.id+" --peer-urls="+plain.Peer[0])
	n.member = plain
	c.call(n, "restart")
	c.check()
}

// The leader has had responses from the old URL, so its metrics do not prove that it cannot connect.
func TestRestartAfterUpdateThatLeaderCannotSendSnapshotToNamesPeerURL(t *testing.T) {
	t.Parallel()
	c := startLiveCluster(t, setup{tool: withCommand, release: kit.NewestRelease, settings: shortLog})
	n := c.voters[2]
	plain := n.member
	c.avoidLeadership(n)
	for _, other := range c.voters[:2] {
		other.run(`timeout 120 sh -c 'until curl -s 127.0.0.1:2381/metrics | grep "^etcd_network_peer_round_trip_time_seconds_sum.*` + n.id +
			`" | grep -qv " 0$"; do sleep 1; done'`)
	}
	c.stopUntilLogIsCompacted(n)
	c.usePeerTLSAtOnce(n)
	c.etcdctl(c.dial.Endpoints[:2], "member update "+n.id+" --peer-urls="+n.member.Peer[0])
	assert.Regexp(t, "peer port.*docs/procedures/changes.md", hintIn(n.fail(c.command(n, "restart --timeout=30s"))))

	c.etcdctl(c.dial.Endpoints[:2], "member update "+n.id+" --peer-urls="+plain.Peer[0])
	n.member = plain
	c.call(n, "restart")
	c.check()
}

// The operator has changed all peer URLs to https before the first restart.
func TestRestartBesideVotersWithPlainHTTPAtHTTPSURLsAdvisesOldURLs(t *testing.T) {
	t.Parallel()
	c := startLiveCluster(t, setup{tool: withCommand, release: kit.NewestRelease})
	n := c.voters[2]
	plain := n.member
	listAll := func(format string) {
		for i, url := range c.voterURLs(format) {
			c.etcdctl(c.dial.Endpoints[:2], "member update "+c.voters[i].id+" --peer-urls="+url)
		}
	}
	listAll("https://%s:2380")
	c.usePeerTLSAtOnce(n)
	out := n.fail(c.command(n, "restart --timeout=30s"))
	assert.Contains(t, out, "timed out. This host's etcd was restarted, and keeps running")
	assert.Regexp(t, `(?m)^warning .*serves plain HTTP at https://.*http peer URLs again.*docs/procedures/changes.md`, out)

	listAll("http://%s:2380")
	n.member = plain
	c.call(n, "restart")
	c.addTLSToPeerPorts()
	c.check()
}

// The first client port gets TLS, and the operator has not passed its CA to the command.
func TestRestartWithoutCAOfFirstClientPortWithTLSNamesFlag(t *testing.T) {
	t.Parallel()
	c := startLiveCluster(t, setup{tool: withCommand, release: kit.NewestRelease})
	n := c.voters[2]
	n.member.ClientTLS, n.member.Client = n.serverFiles("server"), urlsAt("https://%s:2379", n.ip)
	n.member.ListenClient = n.member.Client
	n.signal("TERM") // restart would refuse to close the only client URL of a running voter
	assert.Regexp(t, "^Next: if the other members serve clients without TLS, .*--cacert", hintIn(n.fail(c.command(n, "restart --timeout=40s"))))

	c.dial.ClientTLS = callerFiles("client")
	assert.Contains(t, n.run(c.command(n, "restart")), healthy)
}

// The call at boot still has an address from before a move, which no host has any more.
func TestOutdatedPeerURLMovesNoVoterButRealMoveIsAccepted(t *testing.T) {
	t.Parallel()
	c := startLiveCluster(t, setup{tool: withCommand, release: kit.NewestRelease})
	n, other := c.voters[2], "192.0.2.99"
	listed, file := n.member.Peer[0], n.run("cat data.etcdjoin.yaml")
	m := &n.member
	m.Peer, m.Client = urlsAt("http://%s:2380", other), urlsAt("http://%s:2379", other)
	m.ListenPeer, m.ListenClient = m.Peer, m.Client

	assert.Regexp(t, "^Next: your peer URL is outdated.*pass "+listed, hintIn(n.fail(c.command(n, shortJoin))))
	n.signal("KILL")
	assert.Regexp(t, "^Next: your peer URL is outdated", hintIn(n.fail(c.command(n, join+" --update-address"))))
	assert.Equal(t, file, n.run("cat data.etcdjoin.yaml"))
	assert.NotContains(t, c.etcdctl(c.dial.Endpoints[:2], "member list"), other)

	n.run("ip address delete " + n.ip + "/24 dev eth0; ip address add " + other + "/24 dev eth0")
	n.ip = other
	c.call(n, "join --update-address")
	c.useEndpoints(c.voterURLs("http://%s:2379"))
	c.check()
}
