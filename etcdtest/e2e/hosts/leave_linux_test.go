package hosts_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// A server that gets SIGTERM before its own exit keeps an open watch for seven seconds.
func TestLeaveLetsRemovedServerExitByItself(t *testing.T) {
	underBoth(t, func(t *testing.T, s *site) {
		a, b := s.founder(), s.voter()
		<-b.client().Watch(t.Context(), "key", clientv3.WithCreatedNotify())
		pid := b.etcdPID()
		b.install("leave", options{Old: b.memberID()}).succeeds()
		b.run("test ! -e /proc/" + pid + "/exe") // the stop hook of a pod returns before the kubelet acts
		if s.needs == systemd {
			require.NotContains(t, b.run("journalctl -qa -u etcd"), "received signal")
		}
		b.await("! pidof etcd")
		b.run("test ! -e " + podFile + "; ! systemctl -q is-enabled etcd")
		s.requireCluster(a)
	})
}
