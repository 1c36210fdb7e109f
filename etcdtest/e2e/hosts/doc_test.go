// Package hosts_test tests the library under a real systemd, kubelet and kubeadm. Run it as root:
//
//	bash .ci/hosts
//
// A test host is a Debian system with systemd as process 1, and optionally containerd and a
// kubelet. It has its own network, mount, PID and cgroup namespaces, and sees the kernel's
// settings read-only. Its disk is in memory. A power cut disconnects the host and kills all its
// processes; unlike a real one, it keeps writes that were not synced.
//
// Each test runs in a child process with namespaces of its own, called a site. A bridge connects
// that process and its hosts, and leads nowhere else. When the process ends, the kernel removes
// the hosts, their disks and the network.
//
// The library runs on the hosts: in the etcdjoin command, in examples/systemd, in kubeadm, and in
// a copy of the test binary that acts as an installer.
package hosts_test
