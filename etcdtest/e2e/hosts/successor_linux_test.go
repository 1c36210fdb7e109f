package hosts_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReplaceWithUnchangedHooksKeepsVoterIfSuccessorWouldExit(t *testing.T) {
	onSite(t, systemd, func(s *site) {
		a, b, h := s.founder(), s.voter(), s.voter()
		ids, intact := s.memberIDs(), h.spec
		inPlace := options{Old: h.memberID(), Rejoin: true}

		h.spec.ListenClientURLs = []string{"https://0.0.0.0:2379", "https://127.0.0.1:2379"}
		h.install("replace", inPlace).fails("overlaps")
		h.spec = intact
		h.spec.PeerTLS.KeyFile += ".missing"
		h.install("replace", inPlace).fails("peer-cert-file.*no such file")
		require.Equal(t, ids, s.memberIDs())

		h.write(unitFile+".d/key.conf", "[Service]\nExecStartPre=/bin/cp "+keyFile+" "+keyFile+".missing\n")
		h.run("systemctl daemon-reload")
		h.install("replace", inPlace).succeeds()
		s.requireCluster(a, b, h)
	})
}
