package network_test

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	join      = "join --read-within=5s" // the machine may be busy
	shortJoin = join + " --timeout=25s"
	plan      = "plan"
)

var allNames = []string{"192.0.2.1 node-1", "192.0.2.2 node-2", "192.0.2.3 node-3"}

func TestCommandNamesFaultOfNetwork(t *testing.T) {
	programs := buildPrograms(t, "3.7.5")
	for name, test := range map[string]func(*testing.T, []*host){
		"own name resolves to loopback":           ownNameIsLoopback,
		"etcd listens on all addresses":           listensOnAllAddresses,
		"voters reject this host":                 votersRejectHost,
		"names of voters do not resolve":          voterNamesAreUnknown,
		"voter is listed with its former address": voterHasNewAddress,
		"local etcd is down":                      localEtcdIsDown,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, newHosts(t, programs, 3))
		})
	}
}

// On etcd 3.4, the promotion check needs the metrics port. Its address depends on the first URL in the member list.
func TestJoinFindsMetricsIfIPv6URLPrecedesIPv4URL(t *testing.T) {
	t.Parallel()
	hosts := newHosts(t, buildPrograms(t, "3.4.13"), 2)
	formCluster(hosts[0])
	hosts[1].run("ip address add 2001:db8::2/64 dev eth0 nodad")
	hosts[1].run(etcdjoin + join + " node-2 'http://[2001:db8::2]:2380,http://192.0.2.2:2380' --exec etcd -- --data-dir=$PWD/data")
}

func formCluster(voters ...*host) {
	voters[0].run(voters[0].command("init"))
	for _, h := range voters[1:] {
		h.run(h.command(join))
	}
}

// debianHost forms a cluster of one, and returns a second host that resolves its own name as Debian does.
func debianHost(hosts []*host) *host {
	hosts[0].setNames(allNames...)
	formCluster(hosts[0])
	h := hosts[1]
	h.advertises = h.name
	h.setNames("127.0.1.1 node-2")
	return h
}

func ownNameIsLoopback(t *testing.T, hosts []*host) {
	h := debianHost(hosts)
	assert.Regexp(t, `127\.0\.1\.1.*/etc/hosts`, h.run(h.command(plan)))
	out := h.fail(h.command(shortJoin))
	assert.Regexp(t, `(?s)/etc/hosts.*\nadding`, out)
	assert.Regexp(t, `waiting .*/etc/hosts`, out)
	assert.Regexp(t, `Next: .*/etc/hosts`, out)

	h.setNames(allNames...)
	out = h.run(h.command(join))
	assert.NotContains(t, out, "/etc/hosts")

	h.setNames("127.0.1.1 node-2")
	assert.Contains(t, h.fail(h.command(replaceInPlace(t, out)+" --timeout=15s")), "/etc/hosts")
}

// replaceInPlace returns the subcommand that replaces the member in the output of a join.
func replaceInPlace(t *testing.T, joined string) string {
	t.Helper()
	id := regexp.MustCompile(`voter (\w+) .* is serving`).FindStringSubmatch(joined)
	require.NotNil(t, id)
	return "replace --yes --rejoin --read-within=5s " + id[1]
}

func listensOnAllAddresses(t *testing.T, hosts []*host) {
	h := debianHost(hosts)
	h.listens = "0.0.0.0"
	replace := replaceInPlace(t, h.run(h.command(join)))
	assert.NotContains(t, h.run(h.command(join)), "/etc/hosts", "a voter that serves needs no warning")
	assert.Regexp(t, `(?s)/etc/hosts.*\nremoving`, h.run(h.command(replace)))
}

func votersRejectHost(t *testing.T, hosts []*host) {
	voters, h := hosts[:2], hosts[2]
	formCluster(voters...)
	voters[0].reject("ip saddr 192.0.2.3 tcp dport 2379")
	assert.Regexp(t, "no route to host.*Next: .*firewall", h.fail(h.command(join+" --timeout=10s")))
	voters[0].openFirewall()

	for _, v := range voters {
		v.reject("ip saddr 192.0.2.3 tcp dport 2380")
	}
	const dialError = `192\.0\.2\.[12]:2380: .*no route to host`
	assert.Regexp(t, dialError, h.run(h.command(plan)))
	assert.Regexp(t, dialError+`.*Next: .*firewall.*192\.0\.2\.2:2380`, h.fail(h.command(join)))

	for _, v := range voters {
		v.openFirewall()
	}
	h.run(h.command(join))
}

func voterNamesAreUnknown(t *testing.T, hosts []*host) {
	voters, h := hosts[:2], hosts[2]
	for _, v := range voters {
		v.advertises = v.name
		v.setNames(allNames...)
	}
	formCluster(voters...)
	out, _ := h.try(h.command(plan))
	assert.Regexp(t, "note: .*node-2:2379.*no such host", out)
	assert.Regexp(t, "node-2:2379.*no such host.*Next: .*resolve", h.fail(h.command(join+" --timeout=15s")))

	h.setNames(allNames...)
	h.run(h.command(join))
}

func voterHasNewAddress(t *testing.T, hosts []*host) {
	h := hosts[0]
	h.startEtcd("--initial-advertise-peer-urls=http://192.0.2.99:2380 --listen-peer-urls=http://192.0.2.1:2380")
	assert.Regexp(t, "Next: .*--update-address", h.fail(h.command(join)))
	out := h.fail(h.command(join + " --update-address")) // the command has not started this etcd, so it cannot seal it
	assert.Regexp(t, `(?s)updating .*unsealed settings.*Stopped at step "serve"`, out)
	assert.NotContains(t, out, "peer ports")
}

func localEtcdIsDown(t *testing.T, hosts []*host) {
	h := hosts[0]
	const advice = "Next: check that etcd is running"
	assert.Contains(t, h.fail(h.command(join+" --timeout=8s")), advice)
	assert.Contains(t, h.fail("etcdjoin --endpoints=127.0.0.1:2379 --timeout=8s status"), advice)
}
