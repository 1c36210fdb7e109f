package member_test

import (
	"context"
	"errors"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin"
	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/member/statefile"
)

func TestRemoveWithOneDeadVoterOfThreeRemovesOnlyThatVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clustertest.NewInstant("https://10.0.0.1:2380", "https://10.0.0.2:2380", "https://10.0.0.3:2380")
		fake.Kill(3)
		require.ErrorIs(t, member.Remove(t.Context(), fake, 2, member.Config{}), member.ErrQuorumAtRisk)
		require.NoError(t, member.Remove(t.Context(), fake, 3, member.Config{}))
		assert.Len(t, fake.Members(), 2)
	})
}

func TestLeaveFromTwoVotersRemovesMemberAndStopsServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clustertest.NewInstant("https://10.0.0.1:2380", "https://10.0.0.2:2380")
		host := fake.Host("https://10.0.0.2:2380")
		require.NoError(t, member.Leave(t.Context(), fake, 2, member.Config{StopMember: host.StopMember, DataDir: host}))
		assert.Len(t, fake.Members(), 1)
		assert.False(t, host.Running())
	})
}

func TestAbortAfterAddRemovesLearnerAndRefusesVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const peerURL = "https://10.0.0.4:2380"
		fake := clustertest.NewInstant("https://10.0.0.1:2380", "https://10.0.0.2:2380", "https://10.0.0.3:2380")
		host := fake.Host(peerURL)
		joiner, err := learner.NewJoiner(fake, "cp-4", member.Config{Start: host.Start, StopMember: host.StopMember, DataDir: host})
		require.NoError(t, err)
		_, err = joiner.Add(t.Context(), peerURL)
		require.NoError(t, err)
		assert.Len(t, fake.Members(), 4)
		require.NoError(t, joiner.Abort(t.Context(), peerURL))
		assert.Len(t, fake.Members(), 3)
		assert.ErrorIs(t, joiner.Abort(t.Context(), "https://10.0.0.3:2380"), member.ErrVoter)
	})
}

func TestVotingJoinerWithDefaultConfigRefusesSecondVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clustertest.NewInstant("https://10.0.0.1:2380")
		joiner, err := member.NewVotingJoiner(fake, "cp-2", member.Config{Start: fake.Start})
		require.NoError(t, err)
		result, err := joiner.Join(t.Context(), "https://10.0.0.2:2380")
		assert.ErrorIs(t, err, member.ErrQuorumAtRisk)
		assert.Zero(t, result.Voters)
	})
}

func TestStateFileAfterFailedStartIsPendingUntilJoinSucceeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		state := statefile.File{Path: filepath.Join(t.TempDir(), "join.json")}
		fake := clustertest.NewInstant("https://10.0.0.1:2380")
		checkState := func(wantPending bool, next member.Do, id cluster.ID) {
			t.Helper()
			pending, err := state.Pending(t.Context())
			require.NoError(t, err)
			assert.Equal(t, wantPending, pending)
			intent, err := state.Load(t.Context())
			require.NoError(t, err)
			assert.Equal(t, next, intent.Do)
			assert.Equal(t, id, intent.MemberID)
		}
		checkState(false, "", 0)

		failure := errors.New("the image is missing")
		config := member.Config{State: state, OnFailure: member.Keep, Start: func(context.Context, member.StartSpec) error { return failure }}
		_, err := etcdjoin.Join(t.Context(), fake, "cp-2", "https://10.0.0.2:2380", config)
		require.ErrorIs(t, err, failure)
		checkState(true, member.DoStart, 2)

		_, err = etcdjoin.Join(t.Context(), fake, "cp-2", "https://10.0.0.2:2380", member.Config{State: state, Start: fake.Start})
		require.NoError(t, err)
		checkState(false, "", 0)
	})
}

func TestJoinRestartsAndRejoinsOnHostWhoseNameEndsInX509(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const url = "http://lnx509:2380"
		alone := clustertest.New(url)
		alone.Kill(1)
		_, err := joinerAt(t, alone, "m1", url).Join(timeLimit(t, time.Hour), url)
		require.NoError(t, err)

		three := clustertest.New(peerURL(1), peerURL(2), url)
		three.Kill(3)
		three.Wipe(3)
		_, err = joinerAt(t, three, "m3", url, func(c *member.Config) { c.Rejoin = true }).Join(timeLimit(t, time.Hour), url)
		require.NoError(t, err)
	})
}
