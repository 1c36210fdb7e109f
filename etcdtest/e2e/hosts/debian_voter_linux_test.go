package hosts_test

import "testing"

// The package's server holds etcd's ports on localhost until the unit of the Spec replaces it.
func TestVotingJoinerAddsSecondVoterOnHostWithDebiansPackage(t *testing.T) {
	onSite(t, systemd, func(s *site) {
		a := s.founder()
		b := s.host()
		b.exec("dpkg -i /opt/etcd-server_*.deb; systemctl is-active etcd", "").succeeds()
		b.spec.DataDir = "/var/lib/own"
		b.install("join-as-voter", options{Rejoin: true, NoMargin: true}).succeeds()
		s.requireCluster(a, b)
	})
}
