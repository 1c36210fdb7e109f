package member_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestReplaceInPlaceCallsCorruptVoterRemovedOnlyAfterItsRemoval(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		fake.SetAlarm(3, "CORRUPT")
		assert.Contains(t, hintOf(t, replaceThirdInPlace(ctx, t, fake)), "call Remove with its ID")

		require.NoError(t, member.Remove(ctx, fake, 3, member.Config{}))
		assert.Contains(t, hintOf(t, replaceThirdInPlace(ctx, t, fake)), "that member is removed already")
	})
}
