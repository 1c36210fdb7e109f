package hosts_test

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

// unchangedControlPlane installs three nodes with the released kubeadm. Each kubelet uses the API server on its own
// node, and that API server uses only the etcd on that node.
func (s *site) unchangedControlPlane() (a, b, c *host) {
	for _, verb := range []string{"init --upload-certs", "join", "join"} {
		h := s.bareHost()
		for _, program := range []string{"kubeadm", "kube-apiserver", "kube-controller-manager", "kube-scheduler"} {
			require.NoError(s.t, h.copyProgram(lookPath(s.t, program)))
		}
		h.prepareKubeadm()
		h.run("for n in apiserver controller-manager scheduler; do ctr -n k8s.io images tag " +
			imageRepository + "/pause:1 " + imageRepository + "/kube-$n:$(kubeadm version -o short); done")
		h.run("kubeadm " + verb + " --config /etc/kubeadm.yaml")
		h.run("grep -q 'server: https://" + h.address + ":6443' /etc/kubernetes/kubelet.conf")
	}
	return s.hosts[0], s.hosts[1], s.hosts[2]
}

// bootWiped boots the node without its data, and requires that etcd stays down.
func (h *host) bootWiped() {
	h.t.Helper()
	h.powerCut()
	h.wipe(dataDir + "/member")
	require.NoError(h.t, os.RemoveAll(h.disk("/var/log/pods")))
	h.powerOn()
	h.awaitLog(refusedBootstrap)
	require.NoDirExists(h.t, h.disk(dataDir+"/member/wal"))
}

func TestNodeOfUnchangedKubeadmIsTakenOverRejoinsSealedAndStaysDownIfWiped(t *testing.T) {
	onSite(t, kubelet, func(s *site) {
		const asPod = " $SELF --manifest " + podFile
		a, b, c := s.unchangedControlPlane()
		stopWrites := s.startWrites(a, b)

		s.logf("STAGE: the takeover")
		c.etcdjoin(a, "join"+asPod).fails("is not sealed.*etcdjoin restart")
		require.NotContains(t, c.etcdjoin(a, "restart"+asPod).succeeds(), "kubelet")
		c.requireSealed(podFile)

		s.logf("STAGE: a rejoin that restarts neither the kubelet nor the new voter")
		c.bootWiped()
		require.NotContains(t, c.etcdjoin(a, "join"+asPod+" --rejoin --timeout 6m").succeeds("voters: 3"), "the old server has ended")
		pid := c.etcdPID()
		c.await("journalctl _PID=$(pidof kubelet) | grep -q 'Successfully registered node'") // it has reached its API server
		require.Equal(t, pid, c.etcdPID())
		c.requireSealed(podFile)
		s.requireWrites(stopWrites(), a, b, c)

		s.logf("STAGE: the second loss")
		c.bootWiped()
	})
}
