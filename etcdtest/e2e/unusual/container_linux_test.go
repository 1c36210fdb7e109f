package unusual_test

import (
	"context"

	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
)

// inContainer gives the program its own network and mounts. The host routes its packets, and shares the files.
const inContainer = `ip netns add container
	ip link add container up type veth peer name eth0 netns container
	ip route add "$SUBNET.100" dev container
	echo 1 >/proc/sys/net/ipv4/ip_forward
	ip -n container link set lo up
	ip -n container link set eth0 up
	ip -n container address add "$SUBNET.100/32" dev eth0
	ip -n container route add default via "$ADDRESS" dev eth0 onlink
	set -- nsenter --net=/run/netns/container unshare --mount "$@"
`

// dropPeerPortsOfOtherHosts follows inContainer.
const dropPeerPortsOfOtherHosts = `ip netns exec container nft "table ip filter {
		chain out { type filter hook output priority 0; ip daddr != $ADDRESS tcp dport 2380 drop; }
	}"
`

// startEtcdInHostNetwork starts etcd outside the program's container, as a request to the host's supervisor would.
func startEtcdInHostNetwork(p *program) error {
	etcd := p.process("nsenter")
	run := func(ctx context.Context, restart bool) error {
		if restart {
			if err := etcd.Stop(ctx); err != nil {
				return err
			}
		}
		return etcd.Start(ctx, "--target=1", "--net", "--mount", etcdBinary, "--config-file="+p.configFile())
	}
	p.hooks = func(_ call, spec manifest.Spec) (member.Config, error) {
		config := spec.ConfigFile(p.configFile(), run, etcd.Stop)
		config.Exited = etcd.Exited
		return config, nil
	}
	return nil
}
