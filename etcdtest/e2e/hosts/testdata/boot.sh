#!/usr/bin/env bash
# Process 1 of a test host: boot.sh NAME ADDRESS DISK LAYER DEBIAN
# It runs in new namespaces with private mounts, builds the root file system, and becomes systemd.
set -euo pipefail
[ $$ = 1 ]
name=$1 address=$2 disk=$3 layer=$4 debian=$5

ip link set lo up
ip addr add "$address/24" dev eth0
ip link set eth0 up
echo 1 >/proc/sys/net/ipv4/ip_forward # applies only to this namespace; kubeadm checks it

# /var is outside the overlay, because containerd creates overlays of its own there.
mkdir -p "$disk"/{upper,work,root}
[ -e "$disk/var" ] || cp -a "$debian/var" "$disk/var"
mount -t overlay overlay -o "lowerdir=$layer:$debian,upperdir=$disk/upper,workdir=$disk/work" "$disk/root"
cd "$disk/root"
mount --bind "$disk/var" var
if [ -d "$disk/../volumes" ]; then # storage that all hosts of the site share
	mkdir -p var/volumes
	mount --bind "$disk/../volumes" var/volumes
fi
mount -t tmpfs -o mode=755 tmpfs run

mount -t tmpfs -o mode=755 tmpfs dev
cp -a /dev/{null,zero,full,random,urandom,tty} dev/
mkdir dev/pts
mount -t devpts -o newinstance,ptmxmode=666 devpts dev/pts
ln -s pts/ptmx dev/ptmx

# The kernel's settings are read-only, because systemd and the kubelet would change them for the
# whole machine. Ordinary files show the values that the kubelet requires.
mount -t sysfs -o ro sysfs sys
mount -t proc proc proc
mount --bind -o ro proc/sys proc/sys
for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
	kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
	file=run/sysctl.${setting##*/}
	echo "${setting#*=}" >"$file"
	mount --bind "$file" "proc/sys/${setting%=*}"
done

# The cgroup namespace shows only this host's groups.
if [ -e /sys/fs/cgroup/cgroup.procs ]; then
	mount -t cgroup2 cgroup2 sys/fs/cgroup
else
	mount -t tmpfs -o mode=755 tmpfs sys/fs/cgroup
	while IFS=: read -r _ controllers _; do
		dir=${controllers#name=}
		dir=sys/fs/cgroup/${dir:-unified}
		[ -d "/$dir" ] || continue
		mkdir "$dir"
		if [ -z "$controllers" ]; then
			mount -t cgroup2 cgroup2 "$dir"
		else
			mount -t cgroup -o "${controllers/name=/none,name=}" cgroup "$dir"
		fi
	done <proc/self/cgroup
fi

if [ ! -e old ]; then # the first boot
	mkdir -p old etc/kubernetes/manifests
	rm -f etc/{hostname,hosts,resolv.conf,machine-id} var/lib/dbus/machine-id etc/systemd/system/multi-user.target.wants/*
	echo "$name" >etc/hostname
	printf '127.0.0.1 localhost\n%s %s\n' "$address" "$name" >etc/hosts
	: >etc/resolv.conf
	tr -d - <proc/sys/kernel/random/uuid >etc/machine-id
	# These units would act on the whole machine, or only use CPU time.
	for unit in systemd-{sysctl,binfmt,modules-load,random-seed,pstore,logind}.service systemd-journald-audit.socket \
		proc-sys-fs-binfmt_misc.automount {dev-hugepages,sys-fs-fuse-connections,sys-kernel-{config,debug,tracing}}.mount {getty,timers}.target; do
		ln -s /dev/null "etc/systemd/system/$unit"
	done
fi

pivot_root . old
hash -r
umount -l /old
mount --make-rshared /
exec env -i container=test /usr/bin/setpriv --bounding-set=-sys_module,-sys_time,-sys_rawio,-sys_boot /lib/systemd/systemd
