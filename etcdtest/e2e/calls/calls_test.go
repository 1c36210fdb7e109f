package calls_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	etcdversion "go.etcd.io/etcd/api/v3/version"

	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// Embedded servers share the metrics and /debug/vars of their process. This process also has
// a stopped cluster, and a running one with a learner.
func TestOrdinaryCallsSucceedWithoutFalseWarningOnEmbeddedServers(t *testing.T) {
	level.Need(t, level.Large)
	etcdtest.Start(t, 1).Leader().Stop()
	other := etcdtest.Start(t, 1)
	_, err := kit.JoinLearner(t, kit.Within(t, time.Minute), other, other.NewServer("learner"), func(c *member.Config) { c.ReturnAt = member.CaughtUp })
	require.NoError(t, err)
	makeOrdinaryCalls(t, allRows, newSite)
}

func TestOrdinaryCallsSucceedWithoutFalseWarningOnProcesses(t *testing.T) {
	level.Need(t, level.Large)
	t.Parallel()
	makeOrdinaryCalls(t, allRows, newSite, etcdtest.WithVersion(etcdversion.Version))
}

// The servers are processes, because a join of an embedded server can warn that it cannot check users and roles.
func TestOrdinaryCallsSucceedWithoutFalseWarningWithTLSAndPassword(t *testing.T) {
	level.Need(t, level.Large)
	t.Parallel()
	makeOrdinaryCalls(t, level.Quarter(t), newSiteWithPassword, etcdtest.WithVersion(etcdversion.Version))
}

func allRows(string) bool { return true }

// makeOrdinaryCalls gives each selected row of the table a new cluster.
func makeOrdinaryCalls(t *testing.T, selects func(row string) bool, start func(*testing.T, ...etcdtest.Option) *site, options ...etcdtest.Option) {
	for _, row := range ordinaryCalls {
		if !selects(row.name) {
			continue
		}
		t.Run(row.name, func(t *testing.T) {
			t.Parallel()
			s := start(t, options...)
			row.call(s)
			kit.RequireWritable(t, s.etcd)
			voters, learners := kit.CountRoles(t, s.etcd)
			assert.Equal(t, row.voters, voters)
			assert.Zero(t, learners)
		})
	}
}

// The rows that wait for 30 seconds come first, so that the others run beside them.
var ordinaryCalls = []struct {
	name   string
	voters int // after the call
	call   func(*site)
}{
	{"Replace of a stopped voter", 3, func(s *site) {
		s.follower.Kill()
		s.replaceFollower(s.spare, member.RemoveFirst)
	}},
	{"Rejoin after a wipe", 3, func(s *site) {
		wipe(s.follower)
		s.join(s.follower)
	}},
	{"Rejoin in a cluster with reused IDs", 3, func(s *site) {
		s.onEachVoter(wipe)
		s.onEachVoter(func(v *etcdtest.Server) { assert.NoError(s, errors.Join(v.Start(""), v.WaitServing(s.ctx))) })
		if s.hasPassword {
			s.enableAuth() // the wipe has deleted the users
		}
		follower := kit.Followers(s.etcd)[0]
		wipe(follower)
		s.join(follower)
	}},
	{"Join and its repetition", 4, func(s *site) {
		s.join(s.spare)
		s.join(s.spare)
	}},
	{"Join as a voter", 4, func(s *site) {
		joiner, err := member.NewVotingJoiner(s.client, s.spare.Name, s.config(s.spare))
		require.NoError(s, err)
		s.succeeds(joiner.Join(s.ctx, s.spare.PeerURL))
	}},
	{"Join after a failed start", 4, func(s *site) {
		config, failure := s.config(s.spare), errors.New("no such image")
		config.Start = func(context.Context, member.StartSpec) error { return failure }
		joiner, err := learner.NewJoiner(s.client, s.spare.Name, config)
		require.NoError(s, err)
		_, err = joiner.Join(s.ctx, s.spare.PeerURL)
		require.ErrorIs(s, err, failure)
		s.join(s.spare)
	}},
	{"Add and Promote", 4, func(s *site) { s.succeeds(learner.Promote(s.ctx, s.client, s.startLearner(), s.remoteConfig())) }},
	{"Steps", 4, func(s *site) {
		for result := (member.StepResult{}); result.Did != member.DoDone; time.Sleep(result.After) {
			var err error
			result, err = s.joiner(s.spare).Step(s.ctx, s.spare.PeerURL, result.Memory)
			require.NoError(s, err)
		}
	}},
	{"Promoter", 4, func(s *site) {
		promoter, err := learner.NewPromoter(s.client, 0, s.remoteConfig())
		require.NoError(s, err)
		for s.startLearner(); kit.MemberOf(s.T, s.etcd, s.spare).IsLearner; time.Sleep(time.Second) {
			s.succeeds(promoter.Tend(s.ctx))
		}
	}},
	{"Abort", 3, func(s *site) {
		s.startLearner()
		require.NoError(s, s.joiner(s.spare).Abort(s.ctx, s.spare.PeerURL))
	}},
	{"Abort before the start", 3, func(s *site) {
		s.succeeds(s.joiner(s.spare).Add(s.ctx, s.spare.PeerURL))
		require.NoError(s, s.joiner(s.spare).Abort(s.ctx, s.spare.PeerURL))
	}},
	{"Remove of a follower", 2, func(s *site) {
		require.NoError(s, member.Remove(s.ctx, s.client, kit.IDOf(s.follower), s.remoteConfig()))
	}},
	{"Remove of the leader", 2, func(s *site) {
		require.NoError(s, member.Remove(s.ctx, s.client, kit.IDOf(s.etcd.Leader()), s.remoteConfig()))
	}},
	{"Leave", 2, func(s *site) {
		require.NoError(s, member.Leave(s.ctx, s.client, kit.IDOf(s.follower), s.config(s.follower)))
	}},
	{"Replace of a running voter", 3, func(s *site) { s.replaceFollower(s.spare, member.AddFirst) }},
	{"Replace in place", 3, func(s *site) { s.replaceFollower(s.follower, member.RemoveFirst) }},
	{"Restart of each voter", 3, func(s *site) {
		for _, voter := range s.etcd.Servers() {
			s.succeeds(s.joiner(voter).Restart(s.ctx, voter.PeerURL))
		}
	}},
	{"boot after a full stop", 3, func(s *site) {
		s.onEachVoter((*etcdtest.Server).Kill)
		s.onEachVoter(s.join)
	}},
}
