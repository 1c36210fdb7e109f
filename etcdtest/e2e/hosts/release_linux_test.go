package hosts_test

import (
	"testing"

	"github.com/etcdjoin/etcdjoin/version"
)

func TestUnitWithOutdatedSpecVersionDoesNotStartReleaseThatCrashesEtcd34(t *testing.T) {
	const debianEtcd = "/var/debian/usr/bin/etcd"
	onSite(t, systemd, func(s *site) {
		a, b := s.host(), s.host()
		for _, h := range s.hosts {
			h.run("dpkg-deb -x /opt/etcd-server_*.deb /var/debian")
			h.spec.Version, h.spec.Settings = version.MustParse("3.4.23"), nil
		}
		a.spec.Unit.Program = debianEtcd
		a.install("found", options{}).succeeds()

		b.install("join", options{}).fails("would start etcd "+etcdRelease, "install etcd 3.4 or 3.5")
		b.try("pidof etcd").fails()
		s.requireCluster(a)

		// The Spec still names the newer program, but systemd runs the one in the drop-in.
		b.write(unitFile+".d/program.conf", "[Service]\nExecStart=\nExecStart="+debianEtcd+"\n")
		b.install("join", options{}).succeeds()
		s.requireCluster(a, b)
	})
}
