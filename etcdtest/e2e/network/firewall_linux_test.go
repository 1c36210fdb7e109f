package network_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

const incomingPeerPort = "iif eth0 tcp dport 2380"

func TestLearnerBehindFirewallIsPromotedOnlyAfterItsPeerPortIsOpened(t *testing.T) {
	t.Parallel()
	programs := buildPrograms(t, "3.7.5")
	for name, tc := range map[string]struct {
		voters     int
		subcommand string
		block      func(*host, string)
	}{
		"join, dropped":    {1, join, (*host).drop},
		"join, rejected":   {1, join, (*host).reject},
		"replace, dropped": {3, "replace --read-within=5s node-3", (*host).drop},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			hosts := newHosts(t, programs, tc.voters+1)
			formCluster(hosts[:tc.voters]...)
			h := hosts[tc.voters]
			tc.block(h, incomingPeerPort)
			out := h.fail(h.command(tc.subcommand + " --timeout=40s"))
			assert.Regexp(t, "one-way connection.*Next: .*firewall", out)
			assert.NotRegexp(t, `(?m)^(promoting|removing)`, out)

			h.openFirewall()
			assert.Regexp(t, `(?m)^promoting`, h.run(h.command(tc.subcommand)))
		})
	}
}

// The leader has probed the learner before its reboot, and keeps reporting that round trip.
func TestLearnerThatRebootsBehindFirewallIsNotPromoted(t *testing.T) {
	t.Parallel()
	hosts := newHosts(t, buildPrograms(t, "3.7.5"), 2)
	formCluster(hosts[0])
	h := hosts[1]
	h.reject("tcp dport 2379") // keeps the member a learner
	h.fail(h.command(shortJoin))
	h.run("kill -KILL $(pidof etcd)")
	h.openFirewall()
	h.drop(incomingPeerPort)
	h.run(`printf '#!/bin/sh\n[ "$1" = --version ] || sleep 6\nexec etcd "$@"\n' >slow-etcd; chmod +x slow-etcd`)
	slowJoin := strings.Replace(h.command(join+" --timeout=45s"), "--exec etcd", "--exec $PWD/slow-etcd", 1)
	assert.Contains(t, h.fail(slowJoin), "one-way connection")
}

// The sidecar receives all incoming peer connections, so the socket table looks as it does behind a firewall.
func TestLearnerBehindSidecarIsPromotedWithoutWarning(t *testing.T) {
	t.Parallel()
	hosts := newHosts(t, buildPrograms(t, "3.7.5"), 2)
	formCluster(hosts[0])
	h := hosts[1]
	h.run(`etcd gateway start --listen-addr=192.0.2.2:15006 --endpoints=192.0.2.2:2380 --retry-delay=50ms >sidecar.log 2>&1 &
		nft 'table ip mesh { chain in { type nat hook prerouting priority 0; ` + incomingPeerPort + ` redirect to 15006; }; }'`)
	assert.NotContains(t, h.run(h.command(join)), "cannot check that the leader can connect")
}
