package hosts_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// Without the Exited hook, these joins would wait until their context ends.
func TestJoinEndsWithEtcdsOwnLineIfServerCannotStart(t *testing.T) {
	underBoth(t, func(t *testing.T, s *site) {
		a, b := s.founder(), s.host()
		correct := b.spec

		if s.needs == kubelet {
			b.spec.Unknown = map[string]string{"no-such-flag": "1"}
		} else { // etcd ignores unknown variables; seq puts the cause at the end of a long journal
			b.write(unitFile+".d/flag.conf", "[Service]\nExecStartPre=/usr/bin/seq 1100\nExecStart=\nExecStart=/usr/local/bin/etcd --no-such-flag\n")
		}
		b.install("join", options{}).fails("etcd exited.*flag provided but not defined: -no-such-flag")
		s.requireCluster(a)
		b.run("rm -rf " + unitFile + ".d; systemctl daemon-reload")

		b.spec = correct
		b.spec.PeerTLS.CertFile += ".missing"
		b.install("join", options{}).fails("etcd exited.*peer.crt.missing: no such file")
		s.requireCluster(a)

		b.spec = correct
		b.install("join", options{}).succeeds()
		s.requireCluster(a, b)
	})
}

func TestJoinGivesHintWhileImageIsMissing(t *testing.T) {
	onSite(t, kubelet, func(s *site) {
		a, b := s.founder(), s.host()
		b.spec.Pod.Image = imageRepository + "/missing:" + etcdRelease
		b.install("join", options{CancelAt: "image"}).fails("(waiting|warning): .*image", "error .*canceled")
		s.requireCluster(a)
	})
}

// etcd reads --cert-file only when it begins to serve clients, after it has caught up.
func TestLearnerWithMissingClientCertificateIsNotPromoted(t *testing.T) {
	underBoth(t, func(t *testing.T, s *site) {
		a, b := s.founder(), s.host()
		a.outgrowLog()
		b.spec.ClientTLS.CertFile += ".missing"
		output := b.install("join", options{}).fails("warning: .*peer.crt.missing", "error .*peer.crt.missing")
		require.NotContains(t, output, " promoted: ")
		require.NotContains(t, output, " one way: ")
		a.put("after the failed join")
		voters, _ := a.members()
		require.Equal(t, []string{a.peerURL()}, voters)

		b.spec.ClientTLS.CertFile = certFile
		b.install("join", options{}).succeeds()
		s.requireCluster(a, b)
	})
}
