package unusual_test

import (
	"github.com/etcdjoin/etcdjoin/member"
)

var table = []row{
	// If this row fails too, the cause is not an unusual host.
	{name: "ordinary host"},
	{
		// systemd makes such a mount for StateDirectory= under ProtectSystem=strict.
		name:    "hardened caller",
		boot:    `mkdir -p -m 700 "$DATA"; mount --bind "$DATA" "$DATA"`,
		program: killOutsideSystemService,
	},
	{
		name:  "caller without root",
		needs: requirement{"root, to become another user", "setpriv --reuid=65534 true"},
		boot: `chown 65534:65534 "$DIR" "$DIR/disk"
			set -- setpriv --reuid=65534 --regid=65534 --clear-groups "$@"`,
	},
	{
		// A FUSE mount without a server blocks each access, like a hard NFS mount whose server is down.
		name:  "hung mount without etcd data",
		needs: requirement{"FUSE", hungMount + siteDir},
		boot: `echo "backup:/export /run/backup nfs hard,nofail 0 0" >/etc/fstab
			mkdir /run/backup; ` + hungMount + "/run/backup",
	},
	{
		// The image lists a data disk that this kind of machine never has.
		name: "nofail line for an absent disk",
		boot: `echo "/dev/disk/by-label/absent $DIR/disk auto defaults,nofail 0 2" >/etc/fstab`,
	},
	{
		name:    "embedded server in a program with its own config file",
		boot:    `echo "colour = true" >/etc/program.toml; set -- "$@" --config-file=/etc/program.toml`,
		program: embedEtcd,
	},
	{
		name:    "Start hook that writes certificates",
		host:    withTLS,
		program: issueCertificatesInStartHook,
		warns: map[string]string{
			"^(found|join|replace).*cert-file .*: no such file": "the library cannot know that the hook will write the file",
		},
	},
	{
		name:    "ingress that responds with 503 until the member is ready",
		host:    behindIngress,
		router:  startIngress,
		program: issueCertificateForIngress,
		warns:   warningsBehindIngress,
	},
	{
		name:   "ingress and own hooks",
		host:   behindIngress,
		router: startIngress,
		program: func(p *program) error {
			useOwnHooks(p)
			return issueCertificateForIngress(p)
		},
		warns: warningsBehindIngress,
	},
	{
		// No interface of a host has its public address. The founder moves to that address at its second boot, and keeps
		// the private one. A later voter would wait 30 seconds before such a move, until it counts as dead.
		name:  "NAT",
		needs: requirement{"nftables with NAT", "nft 'table ip nat { chain out { type nat hook postrouting priority 100; masquerade; }; }'"},
		host: func(h *host) {
			h.spec.ListenPeerURLs, h.spec.ListenClientURLs = []string{h.peerURL}, []string{h.clientURL}
			if h.number > 1 || h.boot > 1 {
				h.peerURL, h.clientURL = "http://"+h.publicAddress()+":2380", "http://"+h.publicAddress()+":2379"
			}
		},
		router: forwardPublicAddress,
		program: func(p *program) error {
			p.adjust(func(_ call, config *member.Config) { config.UpdateAddress = true })
			return nil
		},
	},
	{
		// A pod or a host with DHCP keeps only the name in its peer URL.
		name: "new address at each boot",
		host: func(h *host) {
			h.setAddress(h.boot)
			h.spec.ListenPeerURLs, h.spec.ListenClientURLs = []string{h.peerURL}, []string{h.clientURL}
			h.spec.AdvertiseClientURLs = []string{h.clientURL}
			h.peerURL = "http://" + h.name + ".test:2380"
		},
		warns: map[string]string{"^boot: this host lacks a listen address of .*, so that file now has": "the former address may only be late"},
	},
	{
		name:    "caller in a container that lacks etcd's address",
		host:    withMetricsOnAddress,
		boot:    inContainer,
		program: startEtcdInHostNetwork,
	},
	{
		// The first host is in another site, which admits only the members to its peer port. The others join from a
		// snapshot, after which their metrics no longer prove their connections, so the library tries the ports itself.
		name:  "caller in a container that reaches only some peer ports",
		needs: requirement{"policy routing", "ip rule add dport 2380 unreachable"},
		host: func(h *host) {
			withMetricsOnAddress(h)
			h.spec.Settings["snapshot-count"], h.spec.Settings["snapshot-catchup-entries"] = "10", "5"
		},
		boot:    inContainer + `[ "$NAME" = host1 ] || ip -n container rule add to 10.77.1.0/24 dport 2380 unreachable`,
		program: startEtcdInHostNetwork,
		warns: map[string]string{
			"^(join|replace).*: the new server needs the voters' peer ports": "a firewall that also stops the new server looks the same",
		},
	},
	{name: "static pod", program: runPods},
	{
		// The operator has moved the founder, and has corrected only the member list.
		name:    "static pod beside a leader with an outdated initial-advertise-peer-urls",
		program: runPodsWithOutdatedFounder,
	},
	{
		// The firewall of the members admits only each other. Each call waits once for the ports, whatever their number.
		name:    "caller in a container whose packets to the voters' peer ports are dropped",
		needs:   requirement{"nftables", "nft 'table ip filter { chain out { type filter hook output priority 0; }; }'"},
		host:    withMetricsOnAddress,
		boot:    inContainer + dropPeerPortsOfOtherHosts,
		program: startEtcdInHostNetwork,
		warns: map[string]string{
			"^(join|replace).*: the new server needs the voters' peer ports": "a firewall that also stops the new server looks the same",
			"cannot make the checks that need the peer port":                 "these checks are skipped",
		},
	},
	{
		name:    "Debian's package whose unit the Spec replaces",
		needs:   requirement{"the directory /lib/systemd", "test -d /lib/systemd"},
		boot:    installDebianPackage,
		program: replaceDebianUnit,
	},
	{
		name:    "Debian's package whose unit is kept",
		needs:   requirement{"the directory /lib/systemd", "test -d /lib/systemd"},
		boot:    installDebianPackage,
		program: keepDebianUnit,
	},
}

var warningsBehindIngress = map[string]string{
	"^found: cannot check whether a cluster exists .* 503 ": "a member without a quorum would cause the same response",
	"endpoint .* does not respond like an etcd client port": "the ingress of a host without a member looks like a mistyped endpoint",
}

// hungMount is a shell command that lacks its last argument, the mount point.
const hungMount = "exec 9<>/dev/fuse; mount -i -c -t fuse -o fd=9,rootmode=40000,user_id=0,group_id=0 backup "

// withMetricsOnAddress serves the metrics on the host's address instead of localhost.
func withMetricsOnAddress(h *host) { h.spec.MetricsURLs = []string{"http://" + h.address + ":2381"} }
