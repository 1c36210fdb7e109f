#!/bin/sh
# Runs etcd in a new container with the unit's environment file, as Kubespray does with Docker.
# Each container gets another name, because a power cut leaves the old one in containerd's list.
exec ctr -n k8s.io run --rm --net-host --env-file=/etc/etcd.env \
	--mount type=bind,src=/var/lib/etcd,dst=/var/lib/etcd,options=rbind:rw \
	--mount type=bind,src=/usr/local/bin,dst=/usr/local/bin,options=rbind:ro \
	test.invalid/etcd:$RELEASE "etcd-$(cat /proc/sys/kernel/random/uuid)" etcd "$@"
