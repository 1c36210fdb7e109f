#!/usr/bin/env bash
# Grows a cluster from one voter to three and replaces two members, with etcdjoin alone.
# TestShellScriptGrowsRealClusterWithTLSAndAuth provides etcd, etcdjoin, ETCDCTL_*, and for each new server a file
# NAME.url with its peer URL and a file NAME.flags with one flag of etcd per line.
set -euxo pipefail
IFS=$'\n'
peer=(--peer-cacert "$PEER_CA" --peer-cert "$PEER_CERT" --peer-key "$PEER_KEY" --timeout 3m)

exits() {
	local want=$1 got=0
	shift
	"$@" || got=$?
	[ "$got" = "$want" ]
}
id_of() { etcdjoin status | awk -v name="$1" '$1 == name { print $2 }'; }

# A join that is killed during the add, the start and the promotion, and repeated.
join=(etcdjoin "${peer[@]}" join node-2 "$(<node-2.url)" --exec etcd -- $(<node-2.flags))
mkfifo events
for step in adding progress promoting; do
	"${join[@]}" 2>events &
	sed "/^$step/q" events
	kill -KILL $! || true
	wait $! || true
done
"${join[@]}"

# A join in two phases: the shell starts etcd.
etcdjoin "${peer[@]}" add --env node-3 "$(<node-3.url)" >node-3.env
exits 1 etcdjoin status
exits 75 etcdjoin "${peer[@]}" promote "$(<node-3.url)" --timeout 1s
(set -a && . ./node-3.env && exec etcd $(<node-3.flags)) >node-3.log 2>&1 &
etcdjoin "${peer[@]}" promote "$(<node-3.url)"
etcdjoin status | grep 'voters: 3, tolerated failures: 1'

exits 2 etcdjoin remove node-3 # needs --yes
ETCDCTL_PASSWORD=wrong exits 1 etcdjoin remove --yes node-3

# A replacement by another server. The second run changes nothing.
for changed in true false; do
	etcdjoin "${peer[@]}" -o json replace node-3 node-4 "$(<node-4.url)" --exec etcd -- $(<node-4.flags) |
		tail -1 | grep "\"changed\":$changed"
done
[ -z "$(id_of node-3)" ]

# A replacement in place, with the same name, URL and directory.
old=$(id_of node-2)
etcdjoin "${peer[@]}" replace --yes --rejoin "$old" node-2 "$(<node-2.url)" --exec etcd -- $(<node-2.flags)
[ "$(id_of node-2)" != "$old" ]
etcdjoin status | grep 'voters: 3, tolerated failures: 1'
