package hosts_test

import "testing"

func TestJoinStartsEditedUnitWithoutClientCAOnlyIfQuorumNeedsIt(t *testing.T) {
	onSite(t, systemd, func(s *site) {
		_, other, h := s.founder(), s.voter(), s.voter()
		existing := options{ExistingUnit: unitFile}
		h.run("systemctl stop etcd")
		h.install("join", existing).succeeds()

		h.run("systemctl stop etcd; sed -i -E '/^ETCD_(TRUSTED_CA_FILE|CLIENT_CERT_AUTH)=/d' " + envFile)
		h.install("join", existing).fails("error TLS: .*any client can connect")
		h.run("! systemctl is-active etcd")

		other.run("systemctl stop etcd")
		h.install("join", existing).succeeds()
		h.put("key")
	})
}
