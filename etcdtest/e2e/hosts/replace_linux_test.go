package hosts_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReplaceInPlaceKeepsRunningVoterIfNewAddressesWouldFail(t *testing.T) {
	underBoth(t, func(t *testing.T, s *site) {
		a, b := s.founder(), s.host()
		b.install("join", options{SkipSeal: true}).succeeds()
		id, pid := b.memberID(), b.etcdPID()
		b.spec.ListenClientURLs = []string{b.clientURL(), "https://192.0.2.1:2379"}
		b.spec.ListenPeerURLs = []string{"https://" + b.address + ":2390"}

		// The old server's own ports must be missing from the faults.
		b.install("replace", options{Old: id, Rejoin: true}).fails(
			"on this host: listen-client-urls has https://192.0.2.1:2379: listen tcp 192.0.2.1:2379: bind: cannot assign requested address; nothing would listen at " + b.peerURL())
		require.Equal(t, pid, b.etcdPID())
		s.requireCluster(a, b)
	})
}
