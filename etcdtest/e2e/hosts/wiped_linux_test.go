package hosts_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// Both situations share one cluster, because its set-up takes as long as they do.
func TestBootReturnsWipedHostAndKeepsReplacedHostOut(t *testing.T) {
	underBoth(t, func(t *testing.T, s *site) {
		atBoot := options{RejoinIfWiped: true}
		a, b, c := s.founder(), s.voter(), s.voter()
		stopWrites := s.startWrites(a, b, c)

		s.logf("STAGE: a wiped host returns, although its first call is killed after the removal")
		old := c.memberID()
		c.powerCut()
		c.wipe(dataDir + "/member")
		c.powerOn()
		c.install("join", options{RejoinIfWiped: true, CrashAt: "is no longer listed"}).fails("removed: member " + old.String())
		c.install("join", atBoot).succeeds()
		require.NotEqual(t, old, c.memberID())

		s.logf("STAGE: that host is replaced, boots again and stays out")
		old = c.memberID()
		c.powerCut()
		d := s.host()
		d.install("replace", options{Old: old}).succeeds()
		c.powerOn()
		staysOut := "error Removed: .*member " + old.String() + " is no longer listed, so the host stays out"
		c.install("join", atBoot).fails(staysOut)
		c.run("test -d " + dataDir + "/member/wal")

		s.logf("STAGE: its sealed file keeps it out after the loss of its data")
		c.powerCut()
		c.wipe(dataDir + "/member")
		c.powerOn()
		c.install("join", atBoot).fails(staysOut)

		s.requireWrites(stopWrites(), a, b, d)
	})
}
