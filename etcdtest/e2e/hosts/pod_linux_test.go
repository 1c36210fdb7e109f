package hosts_test

import (
	_ "embed"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/manifest"
)

//go:embed testdata/pod.yaml
var existingPod string

func TestPodWithOtherHostPathAndSeparateWALKeepsMemberAfterReboot(t *testing.T) {
	onSite(t, kubelet, func(s *site) {
		a, b := s.founder(), s.host()
		b.spec.Pod.Volumes = []manifest.Volume{{Name: "etcd-data", HostPath: "/var/disk/etcd", MountPath: dataDir}}
		b.spec.WALDir = "/var/fast/wal"
		b.install("join", options{}).succeeds()
		b.run("ls /var/disk/etcd/member/snap/db /var/fast/wal/*.wal")
		id := b.memberID()

		b.powerCut()
		b.powerOn()
		b.install("join", options{}).succeeds()
		require.Equal(t, id, b.memberID())
		s.requireCluster(a, b)
	})
}

func TestJoinFailsWhileKubeletRunsOtherFileWithoutSeal(t *testing.T) {
	onSite(t, kubelet, func(s *site) {
		const (
			join   = "join $SELF --manifest "
			unseal = "sed s/--initial-cluster-state=existing/--initial-cluster-state=new/ /root/etcd.yaml >/root/unsealed; mv /root/unsealed "
		)
		a, b := s.founder(), s.host()
		b.write(stoppedPodFile, b.expand(existingPod))
		b.etcdjoin(a, join+podFile).succeeds()
		b.run("cp " + podFile + " /root/etcd.yaml")

		b.run(unseal + podFile + ".bak")
		b.await("grep -qa -- --initial-cluster-state=new /proc/$(pidof etcd)/cmdline")
		s.requireCluster(a, b)
		b.etcdjoin(a, join+podFile).fails(`etcd\.yaml\.bak also describes the pod`)
		b.etcdjoin(a, join+"/root/etcd.yaml").fails("etcd runs without a seal")
		s.requireCluster(a, b)

		b.run("rm " + podFile + ".bak")
		b.await("grep -qa -- --initial-cluster-state=existing /proc/$(pidof etcd)/cmdline")
		b.etcdjoin(a, join+podFile).succeeds()
		s.requireCluster(a, b)
	})
}

func TestExistingPodJoinsAndChangesOnlyForNewMemberID(t *testing.T) {
	onSite(t, kubelet, func(s *site) {
		const join = "join $SELF --manifest " + podFile
		a, b := s.founder(), s.host()
		b.write(stoppedPodFile, b.expand(existingPod))
		output := b.etcdjoin(a, join).succeeds("(?i)startup ?probe")
		require.NotContains(t, output, "/pki/peer", "the certificates exist at their host path")
		b.requireSealed(podFile)
		file, pid := b.read(podFile), b.etcdPID()
		require.Contains(t, file, "--advertise-client-urls="+b.clientURL())

		b.etcdjoin(a, join).succeeds()
		require.Equal(t, file, b.read(podFile))
		require.Equal(t, pid, b.etcdPID())

		a.etcdjoin(a, "remove --yes "+b.name).succeeds()
		b.await("journalctl -u kubelet | grep -q CrashLoopBackOff")
		b.etcdjoin(a, join+" --rejoin").succeeds()
		require.NotEqual(t, file, b.read(podFile), "with the same bytes, the pod inherits the kubelet's back-off")
		b.requireSealed(podFile)
		s.requireCluster(a, b)

		// The kubelet stops the pod when a copy of its file disappears, and starts it again at its next scan.
		pid = b.etcdPID()
		b.run("systemctl stop kubelet; cd /etc/kubernetes/manifests; cp etcd.yaml etcd.bak; systemctl start kubelet")
		b.await("journalctl _PID=$(pidof kubelet) | grep -q 'main sync loop'")
		s.requireCluster(a, b)
		require.Equal(t, pid, b.etcdPID())
		b.run("rm /etc/kubernetes/manifests/etcd.bak")
		b.await("! kill -0 " + pid)
		s.requireCluster(a, b)

		// The kubelet runs the last copy in sort order, although the other files are newer.
		a.etcdjoin(a, "remove --yes "+b.name).succeeds()
		b.run("systemctl stop kubelet; cd /etc/kubernetes/manifests; for copy in etcd.yaml.bak etcd.old; do " +
			`sed "s,/var/lib/etcd,/var/$copy," etcd.yaml >$copy; done; touch etcd.yaml; systemctl start kubelet`)
		b.await("test -d /var/etcd.yaml.bak")
		b.run("test ! -e /var/etcd.old")
		b.etcdjoin(a, join+" --rejoin").fails(`etcd\.yaml\.bak also describes the pod`)
		s.requireCluster(a)
	})
}
