package member_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestRepeatedLeaveOfJoinerKeepsSuccessorWithItsName(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		host := fake.HostOf(3)
		j := joinerAt(t, fake, "m3", peerURL(3))
		require.NoError(t, j.Leave(ctx))
		assert.False(t, isListed(fake, 3))
		assert.False(t, host.Running())

		require.NoError(t, errorOf(joinerAt(t, fake, "m3", newPeerURL).Join(ctx, newPeerURL)))
		require.NoError(t, j.Leave(ctx))
		assert.Len(t, fake.LiveVoters(), 3)
	})
}

func TestLeaveOfJoinerWithoutDataKeepsMemberWithItsName(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		err := joinerAt(t, fake, "m3", newPeerURL).Leave(ctx)
		assert.ErrorIs(t, err, member.ErrNoMember)
		assert.Contains(t, hintOf(t, err), "mount")
		hide := func(c *member.Config) { c.DataDir = hiddenData{} }
		assert.ErrorIs(t, joinerAt(t, fake, "m3", peerURL(3), hide).Leave(ctx), member.ErrNoMember)
		assert.ErrorAs(t, joinerAt(t, fake, "m3", peerURL(3), unsetDataDir).Leave(ctx), new(*member.InputError))
		assert.ErrorContains(t, member.Leave(ctx, fake, 0, bootConfig(fake.HostOf(3))), "must not be 0")
		assert.Empty(t, fake.Writes())
	})
}

func TestLeaveOfJoinerOnCopiedDiskKeepsOriginalVoter(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		assert.ErrorIs(t, joinerAt(t, fake, "clone", peerURL(3)).Leave(ctx), member.ErrOtherName)
		unused := func(c *member.Config) { c.HostFile = copiedDisk{unsealable{fileOf{url: peerURL(3)}}} }
		assert.ErrorIs(t, joinerAt(t, fake, "m3", peerURL(3), unused).Leave(ctx), member.ErrOtherName)
		assert.Empty(t, fake.Writes())

		fake.Kill(3)
		time.Sleep(time.Minute)
		assert.NoError(t, joinerAt(t, fake, "m3", peerURL(3), unused).Leave(ctx), "a stopped voter locks no data")
	})
}

func TestLeaveOfJoinerWithAnotherNameKeepsStoppedVoter(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		fake.Kill(3)
		time.Sleep(time.Minute)
		err := joinerAt(t, fake, "clone", peerURL(3)).Leave(ctx)
		require.ErrorIs(t, err, member.ErrOtherName)
		assert.Contains(t, hintOf(t, err), "call Remove with the member's ID")
		assert.Empty(t, fake.Writes())

		require.NoError(t, joinerAt(t, fake, "m3", peerURL(3)).Leave(ctx))
		assert.False(t, isListed(fake, 3))
	})
}
