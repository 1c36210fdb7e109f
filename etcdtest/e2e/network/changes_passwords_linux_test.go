package network_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
)

func TestClusterThatGetsPasswordsKeepsWritesAndVoters(t *testing.T) {
	t.Parallel()
	cheapLogin := map[string]string{"bcrypt-cost": "4"} // on a busy machine, the default outlasts the application's timeout
	c := startLiveCluster(t, setup{tool: withCommand, release: kit.NewestRelease, settings: cheapLogin})
	for _, args := range []string{
		"user add root:" + rootPassword, "user grant-role root root",
		"user add app:other", "role add app", "role grant-permission app readwrite " + keyPrefix + " --prefix", "user grant-role app app",
	} {
		c.etcdctl(c.dial.Endpoints, args)
	}
	c.app.Dial.Username, c.app.Dial.Password = "app", "other"
	c.app.reconnect()

	c.dial.Username, c.dial.Password = "root", rootPassword
	c.app.writeFile("password", rootPassword)
	for _, n := range c.voters {
		n.writeFile("password", rootPassword)
	}
	c.reboot(c.voters[1]) // authentication is still off

	c.etcdctl(c.dial.Endpoints, "auth enable")
	c.app.awaitWrite()
	c.reboot(c.voters[2])
	c.check()
	assert.Contains(t, c.app.fail("etcdctl --command-timeout=30s --endpoints="+c.dial.Endpoints[0]+" get key"), "user name is empty")
}
