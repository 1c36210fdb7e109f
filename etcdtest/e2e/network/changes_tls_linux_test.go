package network_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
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
		c.addClientURLs("https://%s:2379")
		first := c.voters[0]
		assert.Regexp(t, served, first.curl("", "http://127.0.0.1:2379"))
		if s.tool == withSpec {
			assert.Regexp(t, connectionEnded, first.curl(asClient, "https://127.0.0.1:2379"), "the default of ListenClientURLs has only the old scheme")
		}
		c.removeOldClientURLs("https://%s:2379")
		c.reboot(c.voters[1])
		c.check()
		for _, n := range c.voters {
			for _, port := range []string{n.ip + ":2379", "127.0.0.1:2379"} {
				assert.Regexp(t, served, n.curl(asClient, "https://"+port))
				assert.Regexp(t, connectionEnded, n.curl("", "https://"+port), "a client without a certificate")
				assert.Regexp(t, plainHTTPEnded, n.curl("", "http://"+port))
			}
		}
	})
}

// Before 3.5.8, a race at etcd's start can break gRPC over http if https shares the port.
func TestClusterOfEtcd34ThatGetsTLSOnAnotherClientPortKeepsWritesAndVoters(t *testing.T) {
	t.Parallel()
	c := startLiveCluster(t, setup{tool: withCommand, release: "3.4.13"})
	c.dial.ClientTLS = callerFiles("client")
	for _, n := range c.voters {
		n.member.ClientTLS = n.serverFiles("server")
	}
	c.addClientURLs("https://%s:2479")
	for _, old := range c.voterURLs("http://%s:2379") {
		c.app.run("etcdctl --dial-timeout=30s --command-timeout=30s --endpoints=" + old + " endpoint health")
	}
	c.removeOldClientURLs("https://%s:2479")
	c.check()
}
