package member_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/member"
)

// The call runs on the host of voter 2, and names the dead voter 3.
func TestAbortOnWrongHostKeepsItsServerIfDataIsUnreadable(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		fake.Kill(3)
		stop := func(context.Context) error { fake.Kill(2); return nil }
		require.ErrorIs(t, removals["Abort"](ctx, fake, 3, member.Config{Stop: stop, DataDir: unreadableData{}}), member.ErrHook)
		assert.False(t, fake.QuorumLost())
	})
}

// Without Config.DataDir, the stop hook may reach the server of another member.
func TestJoinThatFailsBeforeItsStartStopsNoServer(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		ctx, cancel := context.WithCancel(ctx)
		fake.FaultNext(clustertest.OpAdd, clustertest.Fault{OnDone: cancel})
		_, err := joinerAt(t, fake, joinerName, joinerURL, unsetDataDir).Join(ctx, joinerURL)
		require.ErrorIs(t, err, context.Canceled)
		assert.Equal(t, 1, fake.Count(clustertest.OpRemove))
		assert.Zero(t, fake.Count(clustertest.OpStop))
	})
}
