package hosts_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// The kubelet would restart the original on the archived directory. With the state "new", as after kubeadm init,
// that server would create an empty cluster.
func TestReplaceRefusesCopyOfPodFileAndAcceptsOriginal(t *testing.T) {
	onSite(t, kubelet, func(s *site) {
		a := s.founder()
		a.put("key")
		a.run("cp " + podFile + " /opt/etcd.yaml")
		s.needs = systemd // the other hosts need no kubelet
		b, _ := s.voter(), s.voter()
		id := a.memberID()
		replace := "replace " + id.String() + " $SELF --rejoin --yes --manifest "

		a.etcdjoin(b, replace+"/opt/etcd.yaml").fails("/opt/etcd.yaml seems to be a copy")
		require.Equal(t, id, a.memberID())
		s.requireCluster(s.hosts...)

		a.etcdjoin(b, replace+podFile).succeeds()
		require.Contains(t, s.requireCluster(s.hosts...), "key")
	})
}
