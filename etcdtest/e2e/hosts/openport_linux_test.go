package hosts_test

import "testing"

const removeClientCA = "sed -i -E '/^ETCD_(TRUSTED_CA_FILE|CLIENT_CERT_AUTH)=/d' " + envFile

func TestJoinStartsEditedUnitWithoutClientCAOnlyIfQuorumNeedsIt(t *testing.T) {
	onSite(t, systemd, func(s *site) {
		_, other, h := s.founder(), s.voter(), s.voter()
		existing := options{ExistingUnit: unitFile}
		h.run("systemctl stop etcd")
		h.install("join", existing).succeeds()

		h.run("systemctl stop etcd; " + removeClientCA)
		h.install("join", existing).fails("error TLS: .*any client can connect")
		h.run("! systemctl is-active etcd")

		other.run("systemctl stop etcd")
		h.install("join", existing).fails(`error TLS: .*etcd is left running.*any client can connect.*Membership not changed\. Next`)
		h.put("key")
	})
}

func TestJoinAfterBootReportsEditedUnitWithoutClientCAUntilItIsRepaired(t *testing.T) {
	onSite(t, systemd, func(s *site) {
		a, b, h := s.founder(), s.voter(), s.voter()
		existing := options{ExistingUnit: unitFile}
		h.install("join", existing).succeeds()

		h.run("cp -p " + envFile + " /root/intact; " + removeClientCA + "; systemctl restart etcd")
		h.install("join", existing).fails("error TLS: .*etcd is left running.*any client can connect.*trusted-ca-file, and call Restart")
		s.requireCluster(a, b, h)

		h.run("cp -p /root/intact " + envFile)
		h.install("join", existing).fails("error TLS: .*etcd is left running.*any client can connect.*Next: call Restart")
		h.install("restart", existing).succeeds()
		h.install("join", existing).succeeds()
	})
}

func TestJoinAcceptsRunningUnitWithoutClientCAUnlessAllOtherVotersHaveOne(t *testing.T) {
	onSite(t, systemd, func(s *site) {
		a, b, _ := s.founder(), s.voter(), s.voter()
		for _, h := range []*host{a, b} {
			h.run(removeClientCA + "; systemctl restart etcd")
		}
		b.install("join", options{ExistingUnit: unitFile}).succeeds()
	})
}

func TestJoinWithSpecReportsOpenPortUnlessSpecRequestsIt(t *testing.T) {
	onSite(t, systemd, func(s *site) {
		a, b, h := s.founder(), s.voter(), s.voter()
		h.run(removeClientCA + "; systemctl restart etcd")
		h.install("join", options{}).fails("error TLS: .*etcd is left running.*any client can connect.*Next: call Restart")
		h.install("restart", options{}).succeeds()
		h.install("join", options{}).succeeds()
		h.requireOnlyMutualTLS()

		s.logf("STAGE: a forced change")
		h.spec.ClientTLS.TrustedCAFile, h.spec.Without = "", []string{"trusted-ca-file"}
		h.run("systemctl stop etcd")
		h.install("restart", options{}).succeeds()
		h.spec.Settings["log-level"] = "warn"
		h.install("join", options{}).succeeds()
		s.requireCluster(a, b, h)
	})
}
