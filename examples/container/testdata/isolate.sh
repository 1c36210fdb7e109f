#!/bin/bash
# Runs a command with its own network, mounts, processes and cgroups. A container runtime that the command starts
# therefore cannot see the machine's runtime, and all of its processes and system files end with the command.
# ETCDJOIN_RUNTIMES may name a directory with unpacked packages, which the command then sees as installed.
set -eu
root=/sys/fs/cgroup

# hierarchies prints the mount point, this process's group and the controllers of each mounted hierarchy.
hierarchies() {
	while IFS=: read -r _ controllers group; do
		if [ -e $root/cgroup.procs ]; then dir=$root; else dir=${controllers:-unified} dir=$root/${dir#name=}; fi
		if [ -d "$dir" ]; then echo "$dir $group $controllers"; fi
	done </proc/self/cgroup
}

# overlay DIR keeps all changes of DIR in memory, and adds the files of the unpacked packages.
overlay() {
	local lower=$1 changes=/run/overlay$1
	if [ -d "${ETCDJOIN_RUNTIMES:-/nonexistent}$1" ]; then lower=$ETCDJOIN_RUNTIMES$1:$1; fi
	mkdir -p "$changes"/{upper,work}
	mount -t overlay -o "lowerdir=$lower,upperdir=$changes/upper,workdir=$changes/work" overlay "$1"
}

if [ $$ = 1 ]; then
	mounted=$(hierarchies)
	umount --lazy $root
	mount -t tmpfs tmpfs $root
	while read -r dir _ controllers; do
		mkdir -p "$dir"
		if [ "$controllers" ]; then mount -t cgroup -o "$controllers" cgroup "$dir"; else mount -t cgroup2 cgroup2 "$dir"; fi
	done <<<"$mounted"
	mount -t tmpfs tmpfs /run
	mount -t tmpfs tmpfs /dev/shm
	for dir in /usr /etc /opt /var/lib; do overlay $dir; done
	ip link set lo up
	"$@" # without exec, because process 1 must collect orphans
	exit
fi

# The new groups are below the present ones, so that their limits still apply.
groups=()
trap 'find "${groups[@]:-/nonexistent}" -depth -type d -delete' EXIT
while read -r dir group _; do
	groups+=("$dir$group/etcdjoin-container-$$")
	mkdir "${groups[-1]}"
	if [ "$dir" = $root/cpuset ]; then cp "$dir$group"/cpuset.{cpus,mems} "${groups[-1]}"; fi
done < <(hierarchies)
(
	for group in "${groups[@]}"; do echo $BASHPID >"$group/cgroup.procs"; done
	exec setpriv --pdeathsig KILL unshare --net --mount --cgroup --pid --mount-proc --kill-child bash "$0" "$@"
)
