package hosts_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/version"
)

// The founder's file has no initial-cluster-state, like that of "kubeadm init". The quorum of two needs the founder.
func TestRepeatedOrMistypedCallKeepsRunningFounder(t *testing.T) {
	underBoth(t, func(t *testing.T, s *site) {
		a := s.founder()
		start, file := " --unit etcd", a.settingsFile()
		if s.needs == kubelet {
			start = " --manifest " + podFile
			former := a.etcdPID()
			a.run("sed -i /initial-cluster-state/d " + podFile)
			a.await("pidof etcd | grep -vqw " + former)
		}
		b := s.voter()
		pid, content := a.etcdPID(), a.read(file)
		mistyped, keepsName := "mistyped "+a.peerURL()+start, `runs as "`+a.name+`"`
		serves := func(r result, success string, output ...string) {
			if s.needs == kubelet { // only a restart could seal the pod
				r.fails(append(output, "is not sealed.*etcdjoin restart")...)
			} else {
				r.succeeds(append(output, success)...)
			}
		}

		serves(a.etcdjoin(b, "init $SELF"+start), "already existed")
		serves(a.etcdjoin(b, "init "+mistyped), a.name+".* is serving", keepsName)
		down := &host{site: s, scheme: a.scheme, address: subnet + "254"} // the bridge has no server
		serves(a.etcdjoin(down, "join "+mistyped), a.name+".* is serving", keepsName)
		b.etcdjoin(a, "init $SELF"+start).fails("did not found that cluster")

		require.Equal(t, content, a.read(file))
		require.Equal(t, pid, a.etcdPID())
		s.requireCluster(a, b)
	})
}

// The Spec declares no release, and its program has been deleted after an upgrade.
func TestRepeatedFoundingWithOutdatedProgramStartsFounderFromItsUnit(t *testing.T) {
	onSite(t, systemd, func(s *site) {
		a := s.founder()
		a.put("key")
		unit := a.read(unitFile)
		a.run("systemctl stop etcd")

		a.spec.Version, a.spec.Unit.Program = version.Version{}, "/missing/etcd"
		a.install("found", options{}).succeeds()
		require.Equal(t, unit, a.read(unitFile))
		require.Equal(t, []string{"key"}, a.keys())
	})
}
