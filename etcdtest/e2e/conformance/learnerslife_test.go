package conformance_test

import (
	"context"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/version"
)

func aLearnersLife(s *stage) {
	m := s.machine()
	leader := s.leader()
	e := s.learner(m)
	t := behind(m, e)
	for name, ask := range s.asks(t, e) {
		s.unreachable(ask(s.soon()), "%s, before the start", name)
	}

	s.runs(m, e)
	s.caughtUp(m, e)
	readsBy(s, m, e)
	s.serving(m, e)
	e = s.entry(m)
	assert.Equal(s, cluster.Member{
		ID: e.ID, Name: m.name(), PeerURLs: []string{m.peerURL()}, ClientURLs: []string{m.clientURL()}, Learner: true,
	}, e)

	st, err := s.Status(s.soon(), at(e))
	require.NoError(s, err)
	assert.NotZero(s, st.Applied)
	assert.NotZero(s, st.DBSize)
	assert.Equal(s, cluster.Status{
		ID: e.ID, ClusterID: s.clusterID(), Version: s.reportedVersion().String(), Leader: leader.ID, Learner: true,
		Term: st.Term, Index: st.Index, Applied: st.Applied, DBSize: st.DBSize, Quota: st.Quota,
	}, st)
	s.untilTrue("it follows", func(ctx context.Context) bool {
		there, _ := s.Status(ctx, leader)
		here, _ := s.Status(ctx, at(e))
		return here.Index == there.Index && here.Applied == there.Applied && here.Term == there.Term
	})

	for name, err := range s.changes(at(e), e).within(s.soon()) {
		s.refuses(errForLearner, err, name)
	}
	_, err = s.List(s.soon(), at(e))
	s.refuses(errForLearner, err, "list")
	_, err = s.ListAt(s.soon(), at(e))
	s.refuses(errForLearner, err, "list at")
	s.refuses(rpctypes.ErrBadLeaderTransferee, s.MoveLeader(s.soon(), leader, e.ID))

	l, err := s.List(s.soon(), at(e), leader)
	require.NoError(s, err, "the learner refuses, the voter answers")
	assert.Equal(s, leader.ID, l.By)
	peers, err := s.PeerMembers(s.soon(), at(e))
	require.NoError(s, err)
	assert.Equal(s, cluster.List{ClusterID: l.ClusterID, By: e.ID, Members: l.Members}, peers)

	metrics, err := s.Metrics(s.soon(), at(e))
	require.NoError(s, err)
	assert.NotZero(s, metrics.Applied)
	assert.NotZero(s, metrics.Received)
	assert.False(s, metrics.Receiving)
	assert.Equal(s, e.ID, metrics.ServerID)
	assert.True(s, metrics.Learner)
	require.Len(s, metrics.Peers, 1)
	assert.True(s, metrics.Peers[leader.ID].Active)
	assert.NotZero(s, metrics.Peers[leader.ID].Received)
	s.untilTrue("the voter is connected", func(ctx context.Context) bool {
		metrics, err := s.Metrics(ctx, leader)
		return err == nil && metrics.Peers[e.ID].Active
	})
	s.gone(m, e)
	// Active is not checked: a server can record a connection after the removal and then report it
	// permanently (seen on 3.6.16).
	metrics, err = s.Metrics(s.soon(), leader)
	require.NoError(s, err)
	assert.True(s, metrics.Peers[e.ID].Met, "who is removed is not forgotten")
}

func aRemovedLearner(s *stage) {
	m := s.machine()
	e := s.joined(m)
	require.NoError(s, s.remove(e.ID))
	assert.Zero(s, s.exits(m), "exit code")
	s.closed(e)
	for name, ask := range s.asks(at(e), e) {
		s.unreachable(ask(s.soon()), name)
	}
	require.NoError(s, m.restart())
	s.exits(m)
}

func aPausedLearner(s *stage) {
	m := s.machine()
	leader := s.leader()
	e := s.joined(m)
	m.pause()
	for name, err := range s.asks(at(e), e).within(s.briefly()) {
		s.unanswered(err, name)
	}
	s.writes()
	s.refuses(rpctypes.ErrMemberLearnerNotReady, s.promote(e.ID), "it is behind")
	m.resume()
	s.caughtUp(m, e)

	require.NoError(s, s.promote(e.ID))
	s.untilTrue("it knows that it votes", func(ctx context.Context) bool {
		st, err := s.Status(ctx, at(e))
		return err == nil && !st.Learner
	})
	assert.False(s, s.entry(m).Learner)
	s.refuses(rpctypes.ErrMemberNotLearner, s.promote(e.ID), "again")
	l, err := s.List(s.soon(), at(e))
	require.NoError(s, err)
	assert.Equal(s, e.ID, l.By)
	assert.Len(s, l.Members, 2)

	s.awaitNextChange()
	s.refuses(rpctypes.ErrMemberNotLearner, s.Promote(s.soon(), at(e), e.ID), "through the follower")
	s.awaitNextChange()
	s.refuses(rpctypes.ErrMemberNotFound, s.Promote(s.soon(), at(e), unknownID), "through the follower")
	s.refuses(rpctypes.ErrNotLeader, s.MoveLeader(s.soon(), at(e), e.ID))
	s.refuses(rpctypes.ErrBadLeaderTransferee, s.MoveLeader(s.soon(), leader, unknownID))
	require.NoError(s, s.MoveLeader(s.soon(), leader, leader.ID), "to whom leads")
	s.leads(leader, at(e))
	s.refuses(rpctypes.ErrNotLeader, s.MoveLeader(s.soon(), leader, e.ID))
}

// aKilledLearner shows that etcd promotes a dead learner, so the library needs its own check.
func aKilledLearner(s *stage) {
	m := s.machine()
	leader := s.leader()
	e := s.joined(m)
	m.kill()
	s.closed(e)
	_, err := s.Read(s.soon(), at(e))
	s.unreachable(err)
	require.NoError(s, s.promote(e.ID), "the log was received, so etcd does not mind")

	_, err = s.List(s.briefly(), own)
	s.stalled(err)
	l, err := s.ListAt(s.soon(), leader)
	require.NoError(s, err)
	assert.Equal(s, leader.ID, l.By)
	assert.Len(s, l.Members, 2)
	listed, _ := entryOf(l.Members, m)
	assert.False(s, listed.Learner)
	s.isLost(leader, e)

	require.NoError(s, m.restart())
	assert.Equal(s, l.Members, s.list(), "with its server the quorum is back, and nothing was done")
}

// isLost checks the responses of a server that has noticed the loss of the quorum.
func (s *stage) isLost(t cluster.Target, about cluster.Member) {
	s.Helper()
	var st cluster.Status
	s.untilTrue("no leader", func(ctx context.Context) bool {
		var err error
		st, err = s.Status(ctx, t)
		return err == nil && st.Leader == 0
	})
	assert.Equal(s, []string{"etcdserver: no leader"}, st.Errors)
	for name, err := range s.changes(t, about).within(s.soon()) {
		s.refuses(rpctypes.ErrNoLeader, err, name)
	}
	asks := s.asks(t, about)
	for name, err := range asks.only("list at", "status", "peer members", "metrics").within(s.soon()) {
		assert.NoError(s, err, name)
	}
	pending := asks.only("list", "read").within(s.briefly())
	s.stalled(pending["list"], "list")
	s.unreadable(pending["read"])
}

// unreadable checks that a read failed: with an error on 3.4, with a timeout on later releases.
func (s *stage) unreadable(err error) {
	s.Helper()
	if s.can(version.ReadThroughPeer) {
		s.unanswered(err, "read")
		return
	}
	var unready *cluster.Unready
	assert.ErrorAs(s, err, &unready, "read")
}

// snapshotIndex is more than what 3.6 and later keep of their log.
const snapshotIndex = 6000

// aLearnerThatReceivesASnapshot shows that the client port may hang although the learner has caught
// up and can be promoted.
func aLearnerThatReceivesASnapshot(s *stage) {
	s.snapshots()
	m := s.machine()
	e := s.learner(m)
	s.runs(m, e)
	s.caughtUp(m, e)
	e = s.entry(m)
	assert.True(s, e.Started(), "it is named")
	t := behind(m, e)
	t.MetricsURL = m.metricsURL()
	metrics, err := s.Metrics(s.soon(), t)
	require.NoError(s, err)
	assert.GreaterOrEqual(s, metrics.Applied, uint64(snapshotIndex))
	assert.NotZero(s, metrics.Received)
	assert.False(s, metrics.Receiving)
	peers, err := s.PeerMembers(s.soon(), t)
	require.NoError(s, err)
	assert.Equal(s, s.list(), peers.Members)

	_, err = s.Status(s.briefly(), t)
	if err != nil {
		s.unanswered(err)
		_, err = s.Read(s.soon(), t)
		require.NoError(s, err, "while it is silent")
		require.NoError(s, s.barrier(s.soon(), s.leader()))
	}
	s.serving(m, e)
	require.NoError(s, s.promote(e.ID))
	s.untilTrue("it votes", func(ctx context.Context) bool {
		st, err := s.Status(ctx, t)
		return err == nil && !st.Learner && st.Applied > snapshotIndex
	})
}
