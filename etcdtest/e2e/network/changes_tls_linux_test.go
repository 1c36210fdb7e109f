package network_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/manifest"
)

func TestClusterThatGetsMutualTLSKeepsWritesAndVoters(t *testing.T) {
	withEachTool(t, func(t *testing.T, s setup) {
		c := startLiveCluster(t, s)

		c.addTLSToPeerPorts()
		c.check()
		for _, url := range c.voterURLs("https://%s:2380") {
			assert.Regexp(t, served, c.app.curl(asPeer, url))
			assert.Regexp(t, connectionEnded, c.app.curl("", url), "a peer without a certificate")
		}

		c.dial.ClientTLS = callerFiles("client")
		for _, n := range c.voters {
			n.member.ClientTLS = n.serverFiles("server")
		}
		port := ":2379"
		if s.release == oldestRelease {
			port = ":2479"
		}
		c.addClientURLs("https://%s" + port)
		for _, old := range c.voterURLs("http://%s:2379") {
			c.app.run("etcdctl --dial-timeout=30s --command-timeout=30s --endpoints=" + old + " endpoint health")
		}
		first := c.voters[0]
		assert.Regexp(t, served, first.curl("", "http://127.0.0.1:2379"))
		if s.tool == withSpec {
			assert.Regexp(t, connectionEnded+"|"+portClosed, first.curl(asClient, "https://127.0.0.1"+port), "the default of ListenClientURLs has only the old scheme")
		}
		c.removeOldClientURLs("https://%s" + port)
		c.reboot(c.voters[1])
		c.check()
		for _, n := range c.voters {
			for _, address := range []string{n.ip + port, "127.0.0.1" + port} {
				assert.Regexp(t, served, n.curl(asClient, "https://"+address))
				assert.Regexp(t, connectionEnded, n.curl("", "https://"+address), "a client without a certificate")
				assert.Regexp(t, plainHTTPEnded, n.curl("", "http://"+address))
			}
		}
	})
}

const forceSection = `follow "Force a change of the ports" in docs/procedures/changes.md`

func dropClientCA(n *liveNode) { n.member.ClientTLS.TrustedCAFile = "" }

func dropClientTLS(n *liveNode) {
	n.member.ClientTLS = manifest.TLS{}
	n.serveAt("http://%s:2379")
}

func addUnadvertisedHTTP(n *liveNode) {
	n.member.ListenClient = append(n.clientURLs(), "http://0.0.0.0:4001")
}

func addAdvertisedHTTP(n *liveNode) { n.serveAt("https://%s:2379", "http://%s:4001") }

// requireClosed requires that the host gives no response to a client without a certificate.
func (c *liveCluster) requireClosed(n *liveNode) {
	c.t.Helper()
	for _, format := range []string{"https://%s:2379", "http://%s:2379", "http://%s:4001"} {
		assert.Regexp(c.t, plainHTTPEnded+"|"+portClosed, c.app.curl("", urlsAt(format, n.ip)[0]))
	}
}

func TestJoinAndRestartWithLostTLSSettingsKeepClusterClosed(t *testing.T) {
	withEachTool(t, func(t *testing.T, s setup) {
		s.mutualTLS, s.spares = true, 1
		c := startLiveCluster(t, s)
		spare, voter := c.spares[0], c.voters[2]
		for _, slip := range []func(*liveNode){dropClientTLS, dropClientCA, addUnadvertisedHTTP, addAdvertisedHTTP} {
			assert.Regexp(t, "any client can connect.*Cluster not changed", c.refusal(spare, join, slip))
			c.requireClosed(spare)

			assert.Regexp(t, "any client can connect.*was not restarted.*"+forceSection, c.refusal(voter, "restart", slip))
			c.requireClosed(voter)
		}

		intact := voter.member
		dropClientCA(voter)
		voter.signal("KILL")
		assert.Regexp(t, "etcd keeps the settings", c.call(voter, join), "the join at boot")
		c.requireClosed(voter)

		voter.signal("KILL")
		voter.run("rm -f etcd.yaml data.etcdjoin.yaml")
		assert.Regexp(t, "any client can connect", c.refusal(voter, join, dropClientCA), "a new system disk")
		voter.member = intact
		c.call(voter, join)
		c.requireClosed(voter)
		c.check()
	})
}

func TestRestartThatWouldLockApplicationOutIsRefused(t *testing.T) {
	withEachTool(t, func(t *testing.T, s setup) {
		c := startLiveCluster(t, s)
		n := c.voters[2]
		c.dial.ClientTLS, n.member.ClientTLS = callerFiles("client"), n.serverFiles("server")
		onlyHTTPS := func(n *liveNode) { n.serveAt("https://%s:2379") }
		assert.Regexp(t, "would lock out the applications.*was not restarted.*"+forceSection, c.refusal(n, "restart", onlyHTTPS))

		lostListener := func(n *liveNode) {
			n.serveAt("http://%s:2379", "https://%s:2479")
			n.member.ListenClient = n.member.Client[1:]
		}
		assert.Regexp(t, "would lock out the applications.*was not restarted", c.refusal(n, "restart", lostListener))

		sharePort := func(n *liveNode) {
			n.serveAt("http://%s:2379", "https://%s:2379")
			if s.release != oldestRelease {
				n.member.Settings = map[string]string{"election-timeout": "3000", "listen-client-http-urls": "http://127.0.0.1:2382"}
			}
		}
		assert.Regexp(t, "shares its port with https.*was not restarted", c.refusal(n, "restart", sharePort))
		n.serveAt("http://%s:2379")
		c.check()

		if s.release == oldestRelease { // a race decides whether it serves http
			return
		}
		assert.Contains(t, c.forceRestart(n, sharePort), "shares its port with https")
		c.etcdctl(n.member.Client[1:], "endpoint health")
		c.app.fail("etcdctl --endpoints=" + n.member.Client[0] + " endpoint health")
	})
}

func TestForcedChangeOfAllClientURLsKeepsWritesAndVoters(t *testing.T) {
	withEachTool(t, func(t *testing.T, s setup) {
		c := startLiveCluster(t, s)
		c.useEndpoints(append(c.voterURLs("http://%s:2379"), c.voterURLs("http://%s:2479")...))
		for _, n := range c.voters {
			assert.Empty(t, c.forceRestart(n, func(n *liveNode) { n.serveAt("http://%s:2479") }))
		}
		c.useEndpoints(c.voterURLs("http://%s:2479"))
		c.check()
	})
}
