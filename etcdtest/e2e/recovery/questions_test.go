package recovery_test

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// This file runs the answers of "Common questions" in docs/procedures/changes.md.

func asStandby(c *member.Config) { c.ReturnAt = member.CaughtUp }

func (s *site) look() cluster.Snapshot {
	s.t.Helper()
	state, err := cluster.Look(kit.Within(s.t, waitTimeout), s.client())
	require.NoError(s.t, err)
	return state
}

func TestLookAndStatusShowLeaderThatMoveLeaderHasChosen(t *testing.T) {
	level.Need(t, level.Large)
	t.Parallel()
	s := newSite(t, toolsRelease, "", 3)
	next := s.hosts[1]
	if next.data().MemberID == s.look().Leader {
		next = s.hosts[2]
	}
	id := next.data().MemberID

	_, err := member.MoveLeader(kit.Within(t, waitTimeout), s.client(), id, member.Config{})
	require.NoError(t, err)

	s.requireHealthy()
	assert.Equal(t, id, s.look().Leader)
	program, err := kit.BuildCommand()
	require.NoError(t, err)
	assert.Regexp(t, id.String()+".* leader ", next.run(`"$ETCDJOIN" status`, "ETCDJOIN="+program))
}

func TestVoterThatLeavesAndRejoinsAsStandbyIsLearnerUntilPlainJoin(t *testing.T) {
	level.Need(t, level.Large)
	t.Parallel()
	s := newSite(t, toolsRelease, "", 3)
	demoted := s.hosts[2]
	old := demoted.data().MemberID

	require.NoError(t, member.Leave(kit.Within(t, waitTimeout), s.client(), old, demoted.config(demoted.spec())))
	require.NoError(t, demoted.join(rejoin, asStandby))
	require.NoError(t, demoted.join(rejoin, asStandby), "the join at boot")

	learners := s.look().Learners()
	require.Len(t, learners, 1)
	assert.Equal(t, demoted.name, learners[0].Name)
	assert.NotEqual(t, old, learners[0].ID)
	assert.Len(t, demoted.archives(), 1)

	require.NoError(t, demoted.join())
	s.requireHealthy()
}

// The first site has two voters. The second has one voter and a standby.
func TestLossOfLargerSiteEndsQuorumAndStandbyServesOnlyAfterRebuild(t *testing.T) {
	level.Need(t, level.Large)
	t.Parallel()
	s := newSite(t, toolsRelease, "", 3)
	larger, voter, standby := s.hosts[:2], s.hosts[2], s.addHost()
	require.NoError(t, standby.join(asStandby))
	old := standby.data()

	inParallel([]*host{voter, standby}, (*host).stop)
	s.write(1, larger...)
	require.NoError(t, voter.join())
	require.NoError(t, standby.join(asStandby))

	inParallel(larger, (*host).stop)
	s.hosts = []*host{voter, standby}
	_, err := learner.Promote(kit.Within(t, 20*time.Second), s.client(), old.MemberID, member.Config{})
	require.ErrorIs(t, err, cluster.ErrNoQuorum)

	standby.expect(0, "", standby.rebuildArgs("--yes"))
	voter.expect(0, "", voter.joinArgs(standby, old.ClusterID))
	s.requireHealthy()
}

func TestAddedServerThatLogsClusterIDMismatchJoinsAfterItsDataIsArchived(t *testing.T) {
	level.Need(t, level.Large)
	t.Parallel()
	s := newSite(t, toolsRelease, "", 1)
	founder, added := s.hosts[0], s.addHost()
	_, err := s.dial(founder).MemberAddAsLearner(kit.Within(t, waitTimeout), []string{added.address.PeerURL})
	require.NoError(t, err)
	added.foundWithToken() // starts etcd with --initial-cluster-state=new
	require.Eventually(t, func() bool {
		log, _ := os.ReadFile(added.process.Log)
		return strings.Contains(string(log), "cluster ID mismatch")
	}, waitTimeout, 100*time.Millisecond)

	added.stop()
	added.archive()
	require.NoError(t, added.join())
	s.requireHealthy()
}
