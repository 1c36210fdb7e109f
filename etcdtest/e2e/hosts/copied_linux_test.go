package hosts_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRejoinWithConfigurationOfOtherHostKeepsItsVoter(t *testing.T) {
	underBoth(t, func(t *testing.T, s *site) {
		a, b, down := s.founder(), s.voter(), s.voter()
		ids := s.memberIDs()
		down.powerCut()

		copied := s.host()
		name, address := copied.name, copied.address
		rejoin := func() result {
			copied.name, copied.address = down.name, down.address
			defer func() { copied.name, copied.address = name, address }()
			return copied.install("join", options{Rejoin: true, Endpoints: []string{a.clientURL(), b.clientURL()}})
		}
		rejoin().fails("may belong to another host.*peer-cert-file.*lacks the address of " + down.peerURL())

		s.logf("STAGE: the certificate is a copy too")
		pair := s.ca.issue(down.address)
		copied.write(certFile, pair.cert)
		copied.write(keyFile, pair.key)
		rejoin().fails("error Address: .*may belong to another host.*lacks etcd's listen address " + down.address)

		down.powerOn()
		s.hosts = s.hosts[:3]
		s.requireCluster(a, b, down)
		require.Equal(t, ids, s.memberIDs())
	})
}
