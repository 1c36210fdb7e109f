package network_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	library "github.com/etcdjoin/etcdjoin"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
)

// On a busy machine, the default cost of a login outlasts the application's timeout.
var cheapLogin = map[string]string{"bcrypt-cost": "4"}

func TestClusterThatGetsPasswordsKeepsWritesAndVoters(t *testing.T) {
	t.Parallel()
	c := startLiveCluster(t, setup{tool: withCommand, release: kit.NewestRelease, settings: cheapLogin})
	c.turnOnPasswords()
	c.reboot(c.voters[1]) // authentication is still off

	c.etcdctl(c.dial.Endpoints, "auth enable")
	c.app.awaitWrite()
	c.reboot(c.voters[2])
	c.check()
	assert.Contains(t, c.app.fail("etcdctl --command-timeout=30s --endpoints="+c.dial.Endpoints[0]+" get key"), "user name is empty")
}

func TestClusterThatReplacesCertificatesByPasswordsKeepsWritesAndVoters(t *testing.T) {
	withEachTool(t, func(t *testing.T, s setup) {
		s.mutualTLS, s.settings = true, cheapLogin
		c := startLiveCluster(t, s)
		c.turnOnPasswords()
		c.etcdctl(c.dial.Endpoints, "auth enable")
		assert.Contains(t, c.refusal(c.voters[0], "restart", dropClientCA), forceSection)

		assert.Contains(t, c.forceRestart(c.voters[0], func(n *liveNode) {
			assert.Regexp(t, "would admit further clients.*: trusted-ca-file.*was not restarted", c.refusal(n, "restart", dropClientCA))
			dropClientCA(n)
			n.member.Without = []string{"trusted-ca-file"}
		}), "any client can connect")
		for _, n := range c.voters[1:] {
			dropClientCA(n)
			c.restart(n)
		}
		c.app.Dial.ClientTLS = library.TLSFiles{TrustedCAFile: "ca.crt"}
		c.app.reconnect()
		c.check()
		for _, a := range c.app.attempts() {
			require.NotContains(t, a.Err, "permission denied")
		}
		for _, url := range c.dial.Endpoints {
			assert.Contains(t, c.app.fail("etcdctl --command-timeout=30s --cacert=ca.crt --endpoints="+url+" get key"), "user name is empty")
		}
	})
}
