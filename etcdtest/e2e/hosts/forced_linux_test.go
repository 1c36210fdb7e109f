package hosts_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestJoinDeletesForceNewClusterBeforeItSplitsCluster(t *testing.T) {
	onSite(t, systemd, func(s *site) {
		const deleted = "force-new-cluster was deleted from"
		a := s.debianFounder()
		b := s.debianVoter(a)
		pid := b.etcdPID()
		b.run("echo ETCD_FORCE_NEW_CLUSTER=true >>" + debianFile)
		b.etcdjoin(a, joinByUnit).succeeds(deleted)
		require.Equal(t, pid, b.etcdPID())
		b.cyclePower()
		s.requireCluster(a, b)

		b.write(unitFile+".d/force.conf", "[Service]\nEnvironment=ETCD_FORCE_NEW_CLUSTER=true\n")
		b.run("systemctl stop etcd; systemctl daemon-reload")
		b.etcdjoin(b, joinByUnit).succeeds(deleted) // the quorum needs this voter
		s.requireCluster(a, b)
	})
}

// A manual recovery has left force-new-cluster in the running voter's files. Restart would drop it, but its settings fail.
func TestReturnToPreviousSettingsDoesNotForceNewCluster(t *testing.T) {
	onSite(t, systemd, func(s *site) {
		a, b, c := s.founder(), s.voter(), s.voter()
		before := c.startFiles()
		stopWrites := s.startWrites(a, b, c)
		for _, force := range []string{
			"echo ETCD_FORCE_NEW_CLUSTER=true >>" + envFile,
			"sed -i 's/^ExecStart=.*/& --force-new-cluster/' " + unitFile + "; systemctl daemon-reload",
		} {
			c.run(force)
			c.restartWithoutStoring(func() { c.spec.Settings["log-outputs"] = dataDir + "/member" }, options{}).fails("error Reverted: ")
			require.NotRegexp(t, "(?i)force.new.cluster", c.startFiles())
		}
		require.Equal(t, strings.Fields(before), strings.Fields(c.startFiles()))
		s.requireWrites(stopWrites(), a, b, c)
	})
}
