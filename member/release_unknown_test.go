package member_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// acceptAnyRelease lets a server of an unknown release join 3.4.
func acceptAnyRelease(c *member.Config) { c.AcceptHazards = []string{"no-members-from-3.4"} }

func TestJoinOfUnknownReleaseIsRefusedIfOneVoterRunsEtcd34(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		fake.SetVersion(0, "3.5.37")
		fake.SetVersion(2, "3.4.45")
		err := joinWithin(t, fake, time.Minute)
		require.ErrorIs(t, err, member.ErrHazard)
		assert.Regexp(t, "release is unknown.*Cluster not changed. Next: .*set Config.ServerVersion", err)
		plan, err := joinerAt(t, fake, "new", newPeerURL).Plan(ctx, newPeerURL)
		require.NoError(t, err)
		require.ErrorIs(t, plan.Why, member.ErrHazard)
		assert.Empty(t, fake.Writes())

		assert.NoError(t, joinWithin(t, fake, time.Minute, acceptAnyRelease))
	})
}

func TestRejoinOfUnknownReleaseKeepsWipedVoterOfEtcd34(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		fake.SetVersion(0, "3.4.45")
		fake.Wipe(3)
		_, err := joinerAt(t, fake, "m3", peerURL(3), func(c *member.Config) { c.Rejoin = true }).Join(ctx, peerURL(3))
		require.ErrorIs(t, err, member.ErrHazard)
		assert.Empty(t, fake.Writes())
	})
}

func TestReplaceOfLastVoterOfEtcd34NeedsNoReleaseIfItIsRemovedFirst(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		fake.SetVersion(0, "3.5.37")
		fake.SetVersion(3, "3.4.45")
		_, err := joinerAt(t, fake, "new", newPeerURL).Replace(ctx, 3, newPeerURL)
		require.ErrorIs(t, err, member.ErrHazard, "the add would come first")
		_, err = joinerAt(t, fake, "m3", newPeerURL).Replace(ctx, 3, newPeerURL)
		assert.NoError(t, err)
	})
}

func TestStoppedVoterOfEtcd34StartsWithUnknownRelease(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		fake.SetVersion(0, "3.4.45")
		fake.Kill(3)
		assert.NoError(t, errorOf(joinerAt(t, fake, "m3", peerURL(3)).Join(ctx, peerURL(3))))
	})
}

// The shared name makes Replace remove the old voter before the start, but no add follows.
func TestReplaceInEtcd34NeedsNoReleaseIfLearnerIsListed(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		fake.SetVersion(0, "3.4.45")
		var config member.Config
		acceptAnyRelease(&config)
		require.NoError(t, errorOf(learner.Add(ctx, fake, "new", newPeerURL, config)))
		assert.NoError(t, errorOf(joinerAt(t, fake, "m3", newPeerURL).Replace(ctx, 3, newPeerURL)))
	})
}
