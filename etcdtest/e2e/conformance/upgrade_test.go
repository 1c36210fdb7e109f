package conformance_test

import (
	"context"
	"fmt"
	"slices"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/version"
)

// upgradedWorld creates and reads the state that remains after an upgrade from etcd 3.5.
type upgradedWorld interface {
	cluster.RaftReader
	cluster.V2Reader
	addGhost(*stage, cluster.Member)
	enableV2(*stage) // on the first voter
}

func (w *fakeWorld) addGhost(_ *stage, m cluster.Member) { w.AddGhost(m) }

func (w *fakeWorld) enableV2(*stage) { w.EnableV2(1, true) }

func (w *realWorld) addGhost(s *stage, m cluster.Member) {
	kit.RestartWithGhosts(s.T, w.c, w.release, m)
}

func (w *realWorld) enableV2(s *stage) {
	first := w.c.Servers()[0]
	first.Stop()
	require.NoError(s, first.StartArgs("", "--enable-v2"))
}

func raftMembersIncludeUnstartedLearner(s *stage) {
	m := s.machine()
	e, leader := s.learner(m), s.leader()
	ids, err := s.RaftMembers(s.soon(), leader)
	require.NoError(s, err)
	require.ElementsMatch(s, []cluster.ID{leader.ID, e.ID}, ids)
	require.NoError(s, s.remove(e.ID))
}

func removingAGhost(s *stage) {
	ghost := cluster.Member{ID: 0xdead, Name: "ghost", Learner: true, PeerURLs: []string{s.machine().peerURL()}}
	leader := s.leader()
	s.addGhost(s, ghost)
	require.Len(s, s.list(), 2)
	ids, err := s.RaftMembers(s.soon(), leader)
	require.NoError(s, err)
	require.Equal(s, s.reportedVersion().Minor() >= 7, slices.Contains(ids, ghost.ID), "the ghost is in the raft configuration")

	s.until("the leader is reachable", func(ctx context.Context) error { return s.barrier(ctx, leader) })
	err = s.Remove(s.soon(), leader, ghost.ID)
	if version.Observed(version.GhostRemovalPanic, []version.Version{s.reportedVersion()}, version.Version{}) != nil {
		require.Equal(s, 2, s.exits(s.voters()[0]))
		return
	}
	require.NoError(s, err)
	require.Len(s, s.list(), 1)
}

func detectingTheV2API(s *stage) {
	leader := s.leader()
	expect := func(want bool) {
		s.untilTrue(fmt.Sprint("ServesV2 is ", want), func(ctx context.Context) bool {
			got, err := s.ServesV2(ctx, leader)
			return err == nil && got == want
		})
	}
	expect(false)
	if !s.can(version.MembersInV3Store) {
		s.enableV2(s)
		expect(true)
	}
}
