package hosts_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRejoinKeepsVoterWhoseDiskIsOnlyUnmounted(t *testing.T) {
	onSite(t, systemd, func(s *site) {
		a, b, c := s.founder(), s.voter(), s.voter()
		id := c.memberID()
		c.run("systemctl stop etcd; mv " + dataDir + " " + dataDisk + "; mkdir -m 700 " + dataDir)
		c.listDataDiskInFstab("nofail")

		c.install("join", options{Rejoin: true}).fails("the disk that /etc/fstab mounts at " + dataDir + " is not mounted")

		c.mountDataDisk()
		c.install("join", options{Rejoin: true}).succeeds()
		require.Equal(t, id, c.memberID())
		s.requireCluster(a, b, c)
	})
}
