package hosts_test

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestHostHasOwnNamespacesNoGatewayAndReadOnlyKernelSettings(t *testing.T) {
	onSite(t, systemd, func(s *site) {
		h := s.bareHost()
		for _, kind := range []string{"net", "mnt", "pid", "cgroup", "uts", "ipc"} {
			outside, err := os.Readlink("/proc/self/ns/" + kind)
			require.NoError(t, err)
			require.NotEqual(t, outside, h.run("readlink /proc/1/ns/"+kind))
		}
		require.Equal(t, subnet+"0/24", h.run("ip route | cut -d' ' -f1"))
		require.Empty(t, mustRun(t, "ip", "route", "show", "default"))
		h.try("findmnt -no OPTIONS /proc/sys").succeeds("^ro,")
		h.try("findmnt -no OPTIONS /sys").succeeds("^ro,")
		require.Equal(t, "/", h.run("findmnt -rnt cgroup,cgroup2 -o FSROOT | sort -u"), "only the host's own cgroups may be mounted")
	})
}
