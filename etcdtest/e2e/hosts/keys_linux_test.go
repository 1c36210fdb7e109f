package hosts_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRestartIsRefusedExactlyIfUserOfUnitCannotReadNewKey(t *testing.T) {
	onSite(t, systemd, func(s *site) {
		h := s.host()
		h.run("useradd --system etcd; groupadd keys; chown etcd " + keyFile)
		h.spec.Unit.User = "etcd"
		h.install("found", options{}).succeeds()
		useKey := func(path, mode, option string) {
			h.write(unitFile+".d/key.conf", "[Service]\n"+option+"\n")
			h.run(fmt.Sprintf("systemctl daemon-reload; install -o root -g keys -m %s %s %s", mode, keyFile, path))
			h.spec.PeerTLS.KeyFile = path
		}
		for _, readable := range []struct{ path, mode, option string }{
			{"/etc/group.key", "640", "SupplementaryGroups=keys"},
			{"/etc/capability.key", "600", "AmbientCapabilities=CAP_DAC_READ_SEARCH"},
			{"/etc/prepared.key", "600", "ExecStartPre=+/bin/chown etcd /etc/prepared.key"},
		} {
			useKey(readable.path, readable.mode, readable.option)
			h.install("restart", h.alone()).succeeds()
		}

		const refusal = "its user etcd cannot read the key /etc/private.key.*mode 0600.*was not restarted"
		pid, existing := h.etcdPID(), h.alone()
		existing.ExistingUnit = unitFile
		useKey("/etc/private.key", "600", "")
		h.install("restart", h.alone()).fails(refusal)
		h.run("sed -i s/prepared.key/private.key/ " + envFile)
		h.install("restart", existing).fails(refusal)
		require.Equal(t, pid, h.etcdPID())

		h.try("timeout 60 systemctl restart etcd")
		h.await("journalctl -u etcd | grep -q 'private.key: permission denied'")
	})
}
