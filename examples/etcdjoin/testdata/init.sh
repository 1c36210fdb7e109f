#!/usr/bin/env bash
# Founds a cluster, restarts its member, and joins, removes and rejoins a second one, with etcdjoin alone.
# TestCommandAloneFoundsRestartsRemovesAndRejoins provides the same files as for grow.sh, and the file
# pids with the process ID of each etcd.
set -euxo pipefail
IFS=$'\n'

on() { etcdjoin --timeout 3m "${@:2}" --exec etcd -- $(<"$1.flags"); }
fails() { ! "$@"; }
# Waits up to a minute for the end of a process. A removed etcd can still be exiting when the command returns.
ends() {
	for _ in {1..600}; do
		[ -e "/proc/$1/cwd" ] || return 0
		sleep 0.1
	done
	return 1
}

fails etcdjoin status
on node-1 init node-1 "$(<node-1.url)" | grep 'new cluster'
founder=$(tail -1 pids)
on node-1 init node-1 "$(<node-1.url)" | grep 'already existed'
fails on node-2 init node-2 "$(<node-2.url)"

kill -KILL "$founder"
ends "$founder"
for changed in true false; do
	on node-1 join node-1 "$(<node-1.url)" -w json | tail -1 | grep "\"changed\":$changed"
done

on node-2 join node-2 "$(<node-2.url)"
second=$(tail -1 pids)
fails on node-2 remove node-1 # the start flags belong to another member
on node-2 remove node-2
ends "$second"
on node-2 remove node-2

on node-2 join node-2 "$(<node-2.url)" --rejoin 2>&1 | tee events
grep "^archived .*$(echo node-2/member-archived-*)" events
etcdjoin status | grep 'voters: 2'
