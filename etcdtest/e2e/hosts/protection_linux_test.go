package hosts_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/manifest"
)

// alone returns the options for the Restart of the only voter.
func (h *host) alone() options { return options{Endpoints: []string{h.clientURL()}, NoMargin: true} }

func TestRestartDropsTLSOrAllowedNameOfFileOnlyIfWithoutNamesIt(t *testing.T) {
	onSite(t, systemd, func(s *site) {
		const name = "peer-cert-allowed-cn"
		h := s.founder()
		h.run("echo ETCD_PEER_CERT_ALLOWED_CN=by-hand >>" + envFile + "; systemctl restart etcd")
		pid := h.etcdPID()
		h.install("restart", h.alone()).fails("would admit further clients.*" + name + ".*Spec.Without")
		require.Equal(t, pid, h.etcdPID())

		h.spec.Without = []string{name}
		h.install("restart", h.alone()).succeeds()
		require.NotContains(t, h.read(envFile), "ALLOWED_CN")

		h.run("systemctl stop etcd")
		h.spec.ClientTLS = manifest.TLS{}
		h.install("restart", h.alone()).fails("would admit further clients.*: cert-file, trusted-ca-file")
		h.install("join", h.alone()).succeeds()
		h.requireOnlyMutualTLS()
	})
}
