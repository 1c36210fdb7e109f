package network_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
)

func TestVotersWithNewNamePathOrDiskKeepWritesAndIDs(t *testing.T) {
	t.Parallel()
	c := startLiveCluster(t, setup{tool: withCommand, release: kit.NewestRelease})
	renamed, newPath, newDisk := c.voters[0], c.voters[1], c.voters[2]
	stop := func(n *liveNode) {
		assert.Contains(t, c.app.run(c.etcdjoin()+"status"), healthy)
		n.signal("TERM")
	}

	renamed.member.Name = "first"
	assert.Regexp(t, "name mismatch.*etcd was not restarted", renamed.fail(c.command(renamed, "restart")))
	stop(renamed)
	assert.Contains(t, renamed.run(c.command(renamed, join)), "renames it")
	c.reboot(renamed)

	oldJoinAtBoot := c.command(newPath, join)
	newPath.dataDir = "moved"
	assert.Regexp(t, "data lost.*etcd was not restarted", newPath.fail(c.command(newPath, "restart")))
	stop(newPath)
	newPath.run("mv data moved")
	assert.Contains(t, newPath.fail(oldJoinAtBoot), "data lost", "the reason to disable the join at boot")
	assert.Empty(t, c.call(newPath, join))

	stop(newDisk)
	newDisk.run(`mkdir disk; mount -t tmpfs -o mode=700 disk disk
		cp -a data/. disk; find data -mindepth 1 -delete
		mount --bind disk data; umount disk`)
	assert.Empty(t, c.call(newDisk, join))

	c.check()
}

func TestClusterThatMovesToNewHostsKeepsWritesAndVoters(t *testing.T) {
	t.Parallel()
	c := startLiveCluster(t, setup{tool: withCommand, release: kit.NewestRelease, spares: 3})
	c.mostVoters = 4 // the new voter can be promoted before the old one is removed
	for i, next := range c.spares {
		old := c.voters[i]
		assert.Contains(t, next.run(c.command(next, "replace --read-within=5s "+old.id)), healthy)
		old.run("ip link set eth0 down")
		c.voters[i] = next
		c.useEndpoints(c.voterURLs("http://%s:2379"))
		next.id = c.listedID(next)
	}
	c.check()
}
