package network_test

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

// hostsWithWrongMTU returns a new cluster of one, and a host that may join it. Their path loses large packets
// without an ICMP error.
func hostsWithWrongMTU(t *testing.T) (voter, joiner *host) {
	t.Parallel()
	if _, err := exec.LookPath("curl"); err != nil {
		t.Skip("needs curl")
	}
	hosts := newHosts(t, buildPrograms(t, "3.7.5"), 2)
	formCluster(hosts[0])
	for _, h := range hosts {
		h.drop("iifname eth0 meta length > 1400")
	}
	return hosts[0], hosts[1]
}

// putLargeValue returns a script that writes 6000 bytes through the host's own server.
func putLargeValue(h *host) string {
	return fmt.Sprintf(`curl -sSf -m 10 -o /dev/null -d '{"key":"YQ==","value":"%s"}' http://%s:2379/v3/kv/put`, strings.Repeat("A", 8000), h.ip)
}

func TestJoinOfUsedClusterWithWrongMTUNamesIt(t *testing.T) {
	voter, joiner := hostsWithWrongMTU(t)
	voter.run(putLargeValue(voter))
	assert.Regexp(t, "Next: .*MTU", joiner.fail(joiner.command(shortJoin)))

	for _, h := range []*host{voter, joiner} {
		h.run("ip link set eth0 mtu 1400")
	}
	assert.NotContains(t, joiner.run(joiner.command(join)), "MTU")
	voter.run(putLargeValue(voter))
}

// The log of a new cluster fits into small packets. docs/reference/limits.md states this limit.
func TestNewClusterWithWrongMTUGrowsAndHangsAtFirstLargeWrite(t *testing.T) {
	voter, joiner := hostsWithWrongMTU(t)
	joiner.run(joiner.command(join))
	voter.fail(putLargeValue(voter))
}
