package etcdtest_test

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/etcdjoin/etcdjoin/etcdtest"
)

func TestALearnerJoinsByHand(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		version string
		opts    []etcdtest.Option
	}{
		"embedded":       {},
		"embedded, TLS":  {opts: []etcdtest.Option{etcdtest.WithTLS()}},
		"process":        {version: process},
		"process, TLS":   {version: process, opts: []etcdtest.Option{etcdtest.WithTLS()}},
		"links, TLS":     {opts: []etcdtest.Option{etcdtest.WithLinks(), etcdtest.WithTLS()}},
		"3.4":            {version: "3.4.13"},
		"links, process": {version: process, opts: []etcdtest.Option{etcdtest.WithLinks()}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			needs(t, tc.version)
			cluster := etcdtest.Start(t, 1, append(tc.opts, etcdtest.WithVersion(tc.version))...)
			s := cluster.NewServer("joiner")
			id := cluster.AddLearner(s)
			initial := cluster.InitialCluster(s)
			require.NoError(t, s.Start(initial))
			require.NoError(t, s.Start(initial), "a second start does nothing")
			require.NoError(t, s.WaitServing(t.Context()))
			cluster.Promote(id)

			joined := cluster.ClientFor(s)
			require.Eventually(t, func() bool { // it learns of its promotion a moment later
				_, err := joined.MemberList(t.Context())
				return err == nil
			}, late, 10*time.Millisecond, "the member list through the new voter")
			list, err := joined.MemberList(t.Context())
			require.NoError(t, err)
			require.Len(t, list.Members, 2)
			for _, m := range list.Members {
				assert.False(t, m.IsLearner)
			}
		})
	}
}

func TestAClusterIsUsedAfterItsFirstVoterIsReplaced(t *testing.T) {
	t.Parallel()
	cluster := etcdtest.Start(t, 1)
	first, s := cluster.Servers()[0], cluster.NewServer("joiner")
	id := cluster.AddLearner(s)
	require.NoError(t, s.Start(cluster.InitialCluster(s)))
	cluster.Promote(id)
	old, cli := first.MemberID(), cluster.ClientFor(s)
	require.Eventually(t, func() bool {
		_, err := cli.MemberRemove(t.Context(), old) // by the one that stays: a leader that removes itself may owe the answer
		return err == nil || errors.Is(err, rpctypes.ErrMemberNotFound)
	}, late, soon, "voters must have been connected for five seconds")

	cluster.PutSmall(100)
	assert.Equal(t, id, s.MemberID())
	assert.NotZero(t, cluster.AddLearner(cluster.NewServer("next")))
	assert.Equal(t, s, cluster.Leader())
	assert.Empty(t, cluster.Alarms())
}

func TestAJoinerOfAnotherVersion(t *testing.T) {
	t.Parallel()
	needs(t, "3.6.17")
	cluster := etcdtest.Start(t, 1, etcdtest.WithVersion("3.5.37"))
	s := cluster.NewServer("newer", etcdtest.WithVersion("3.6.17"))
	id := cluster.AddLearner(s)
	require.NoError(t, s.Start(cluster.InitialCluster(s)))
	require.NoError(t, s.WaitServing(t.Context()))
	cluster.Promote(id)
	status, err := cluster.ClientFor(s).Status(t.Context(), s.ClientURL)
	require.NoError(t, err)
	assert.Equal(t, "3.6.17", status.Version)
}

// A voter in the list that never started takes the quorum of a cluster of one,
// and starting it gives it back: this is what joining as a learner is for.
func TestAVoterJoinsByHandTheOldWay(t *testing.T) {
	t.Parallel() // ten seconds: the joiner asks for what takes a quorum, and waits 7 s for it
	cluster := etcdtest.Start(t, 1)
	s := cluster.NewServer("joiner")
	cluster.AddVoter(s)
	require.NoError(t, s.Start(cluster.InitialCluster(s)))
	require.NoError(t, s.WaitServing(t.Context()))
	takesWrites(t, cluster.Client())
}

// Etcd never takes a member back that lost its data; it panics, which is why
// tests of that want processes.
func TestAWipedLearnerCannotComeBack(t *testing.T) {
	t.Parallel()
	cluster := etcdtest.Start(t, 1, etcdtest.WithVersion(process))
	s := cluster.NewServer("joiner")
	cluster.AddLearner(s)
	require.NoError(t, s.Start(cluster.InitialCluster(s)))
	require.NoError(t, s.WaitServing(t.Context()))
	require.Eventually(t, func() bool { return reads(t, s) }, late, soon) // the leader knows what it had
	s.Kill()
	s.Wipe()
	require.NoError(t, s.Start(""))
	ended(t, s)
	assert.Equal(t, 2, s.ExitCode())
	assert.ErrorContains(t, s.Err(), "panic: tocommit")
}

// A machine that is busy with other things may stop a server for longer than this.
func TestAStoppedServerIsWaitedForWithTheList(t *testing.T) {
	t.Parallel()
	cluster := etcdtest.Start(t, 1, etcdtest.WithVersion(process))
	voter := cluster.Servers()[0]
	voter.Pause()
	time.AfterFunc(5*time.Second, voter.Resume)
	assert.Contains(t, cluster.InitialCluster(cluster.NewServer("joiner")), voter.PeerURL)
}
