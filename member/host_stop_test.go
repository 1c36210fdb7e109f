package member_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/etcdjoin/etcdjoin/cluster"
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
		_, err := joinerAt(t, fake, joinerName, newPeerURL, unsetDataDir).Join(ctx, newPeerURL)
		require.ErrorIs(t, err, context.Canceled)
		assert.Equal(t, 1, fake.Count(clustertest.OpRemove))
		assert.Zero(t, fake.Count(clustertest.OpStop))
	})
}

func TestAbortStopsAndArchivesOnlyWhatBelongsToRemovedLearner(t *testing.T) {
	unchanged := func(*clustertest.Host) {}
	otherMember := func(h *clustertest.Host) { h.SetData(clustertest.ClusterID, 77) }
	for name, tc := range map[string]struct {
		atRemoval, atStop func(*clustertest.Host)
		stops, archives   int
	}{
		"its own data":              {unchanged, unchanged, 1, 1},
		"no data":                   {(*clustertest.Host).Wipe, unchanged, 1, 0},
		"another member's data":     {otherMember, unchanged, 0, 0},
		"another cluster's data":    {func(h *clustertest.Host) { h.SetData(clustertest.StrangerClusterID, 44) }, unchanged, 0, 0},
		"damaged data":              {func(h *clustertest.Host) { h.Damage("bad magic") }, unchanged, 0, 0},
		"other data after the stop": {unchanged, otherMember, 1, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fake, host := clusterWithLearner()
				fake.FaultNext(clustertest.OpRemove, clustertest.Fault{OnDone: func() { tc.atRemoval(host) }})
				fake.FaultNext(clustertest.OpStop, clustertest.Fault{OnDone: func() { tc.atStop(host) }})
				require.NoError(t, joinerAt(t, fake, joinerName, newPeerURL).Abort(t.Context(), newPeerURL))
				assert.Equal(t, tc.stops, fake.Count(clustertest.OpStop))
				assert.Equal(t, tc.archives, fake.Count(clustertest.OpArchive))
			})
		})
	}
}

func TestUndoWithoutStopHookKeepsDataOfServerThatItStarted(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, _ context.Context, fake *clustertest.Cluster) {
		fake.Deny(clustertest.OpPromote, rpctypes.ErrPermissionDenied)
		require.Error(t, joinWithin(t, fake, time.Minute, func(c *member.Config) { c.Stop, c.OnFailure = nil, member.Undo }))
		assert.Equal(t, 1, fake.Count(clustertest.OpRemove))
		assert.Zero(t, fake.Count(clustertest.OpArchive))
	})
}

func TestAbortStepsWithMemoryKeepServerOnDataOfAnotherCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake, host := clusterWithLearner()
		fake.FaultNext(clustertest.OpRemove, clustertest.Fault{OnDone: func() { host.SetData(clustertest.StrangerClusterID, 77) }})
		ctx, j := timeLimit(t, time.Minute), joinerAt(t, fake, joinerName, newPeerURL)
		for r := (member.StepResult{}); r.Did != member.DoDone; time.Sleep(r.After) {
			var err error
			r, err = j.AbortStep(ctx, newPeerURL, r.Memory)
			require.NoError(t, err)
		}
		assert.False(t, isListed(fake, 44))
		assert.Zero(t, fake.Count(clustertest.OpStop))
	})
}

// Another call joins this host again just after the removal. Its server has no data yet.
func TestLeaveKeepsServerOfSuccessorIfLastMemberListFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake, host := clusterWithLearner()
		fake.FaultNext(clustertest.OpRemove, clustertest.Fault{OnDone: func() {
			host.Wipe()
			fake.AddRaw(cluster.Member{Learner: true, PeerURLs: []string{newPeerURL}})
		}})
		require.NoError(t, member.Leave(t.Context(), fake, 44, member.Config{Stop: host.Stop, DataDir: host, Observe: func(e member.Event) {
			if e.Kind == member.Removed {
				failEndpoints(fake, assert.AnError)
			}
		}}))
		assert.Zero(t, fake.Count(clustertest.OpStop))
	})
}
