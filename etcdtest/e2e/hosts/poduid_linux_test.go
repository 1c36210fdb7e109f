package hosts_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// editPod replaces the pod's file in one step, because the kubelet would read a temporary file beside it.
func (h *host) editPod(sedScript string) {
	h.run("sed '" + sedScript + "' " + podFile + " >/etc/kubernetes/edited; mv /etc/kubernetes/edited " + podFile)
}

func TestKubeletKeepsServerOfPodWithFixedUIDAfterChangeOfItsFile(t *testing.T) {
	onSite(t, kubelet, func(s *site) {
		const hasNewFlag = "grep -qa -- --snapshot-count=200 /proc/$(pidof etcd)/cmdline"
		h := s.founder()
		pid := h.etcdPID()
		h.editPod(`s/^metadata:$/&\n  uid: fixed/`)
		h.await("! kill -0 " + pid + " && test -d /var/log/pods/*_fixed/etcd")
		s.requireCluster(h)

		pid = h.etcdPID()
		h.editPod(`s/--snapshot-count=100/--snapshot-count=200/; s/^  annotations:$/&\n    changed: "yes"/`)
		require.Regexp(t, "(?s)changed.*--snapshot-count=200", h.read(podFile))
		h.run("sleep 25") // the kubelet reads its directory at each change, and every 20 s
		require.Equal(t, pid, h.etcdPID())

		h.run("kill " + pid)
		h.await(hasNewFlag) // the kubelet has accepted the changed file
		s.requireCluster(h)

		h.etcdjoin(h, "restart $SELF --accept-no-margin --manifest "+podFile).fails("has a fixed metadata.uid")
	})
}
