package hosts_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// The data was copied to the new disk before the stop, so that copy lacks a write.
func TestJoinRefusesToStartOnlyVoterOnOlderCopy(t *testing.T) {
	onSite(t, systemd, func(s *site) {
		h := s.founder()
		h.put("before the copy")
		h.copyDataToDisk()
		h.put("after the copy")
		h.run("systemctl stop etcd")
		h.mountDataDisk()

		h.joinAsOnlyMember().fails("the mount at " + dataDir + " hides a newer copy")
		h.run("! pidof etcd")

		h.run("umount " + dataDir)
		h.joinAsOnlyMember().succeeds()
		require.ElementsMatch(t, []string{"before the copy", "after the copy"}, h.keys())
	})
}
