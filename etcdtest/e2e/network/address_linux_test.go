package network_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
)

// commandAt returns the command line of a subcommand for a member whose etcd listens and serves clients at ip.
func (h *host) commandAt(subcommand, peerHost, ip string) string {
	return fmt.Sprintf("%s%s %s http://%s:2380 --exec etcd -- --data-dir=$PWD/data --election-timeout=3000 --listen-peer-urls=http://%s:2380 "+
		"--listen-client-urls=http://%[5]s:2379 --advertise-client-urls=http://%[5]s:2379", etcdjoin, subcommand, h.name, peerHost, ip)
}

func (h *host) killEtcd() {
	h.run("kill -KILL $(pidof etcd); timeout 120 sh -c 'while pidof -q etcd; do sleep 0.1; done'")
}

// The quorum needs the voter, as after a power cut.
func TestVoterWithNameInItsPeerURLBootsAtNewAddress(t *testing.T) {
	t.Parallel()
	hosts := newHosts(t, buildPrograms(t, kit.NewestRelease), 2)
	first, h := hosts[0], hosts[1]
	first.run(first.command("init"))
	for _, ip := range []string{h.ip, "192.0.2.99"} {
		h.run("ip address flush dev eth0; ip address add " + ip + "/24 dev eth0")
		first.setNames(ip + " " + h.name)
		h.setNames(ip + " " + h.name)
		assert.NotContains(t, h.run(h.commandAt(join, h.name, ip)), "differs from the requested settings")
		assert.Contains(t, h.run("cat data.etcdjoin.yaml"), "http://"+ip+":2379")
		h.killEtcd()
	}
}

const forwarded, updateAddress = "198.51.100.7", join + " --update-address"

// forwardTo makes the connections of all hosts to the address forwarded arrive at target.
func forwardTo(target *host, all []*host) {
	for _, h := range all {
		h.run(fmt.Sprintf("nft flush ruleset; ip route replace %[1]s dev eth0; nft 'table ip nat { "+
			"chain out { type nat hook output priority -100; ip daddr %[1]s dnat to %[2]s; }; }'", forwarded, target.ip))
	}
}

// The host keeps its listed address, and no interface has the new one.
func TestUpdateAddressAcceptsOnlyAddressThatIsForwardedToThisHost(t *testing.T) {
	t.Parallel()
	for _, voters := range []int{2, 3} {
		t.Run(fmt.Sprint(voters, " voters"), func(t *testing.T) {
			t.Parallel()
			hosts := newHosts(t, buildPrograms(t, kit.NewestRelease), voters+1)
			h, other := hosts[voters-1], hosts[voters]
			formCluster(hosts[:voters]...)
			h.killEtcd()
			if voters == 3 { // without a quorum, the call would first start the voter at its listed address
				forwardTo(other, hosts)
				assert.Regexp(t, "^Next: your peer URL is outdated", hintIn(h.fail(h.commandAt(updateAddress, forwarded, h.ip))))
			}
			forwardTo(h, hosts)
			h.run(h.commandAt(updateAddress, forwarded, h.ip))
			assert.Contains(t, h.run(etcdjoin+"status"), "http://"+forwarded+":2380")
		})
	}
}

// The voter's own server holds the peer port, so the call cannot listen there. The peer URL is not outdated nevertheless.
func TestMoveOfRunningVoterToForwardedAddressWithoutQuorumAdvisesStop(t *testing.T) {
	t.Parallel()
	hosts := newHosts(t, buildPrograms(t, kit.NewestRelease), 2)
	first, h := hosts[0], hosts[1]
	formCluster(hosts...)
	forwardTo(h, hosts)
	first.killEtcd()
	call := h.commandAt(updateAddress, forwarded, h.ip)
	assert.Regexp(t, "^Next: stop etcd on this host", hintIn(h.fail(strings.Replace(call, first.ip, h.ip, 1))))
}
