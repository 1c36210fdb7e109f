package member_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/member"
)

var unsentRequest = clustertest.Fault{Before: &cluster.WriteError{Err: errors.New("no connection, so the request was not sent")}}

func TestLatePromotionIsReportedAfterLostOrUnsentRetry(t *testing.T) {
	for name, retry := range map[string]clustertest.Fault{"lost": {Hang: true}, "unsent": unsentRequest} {
		withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
			fake.Fault(clustertest.OpPromote, 1, clustertest.Fault{Late: 6 * time.Second, Reconnect: true})
			fake.FaultAll(clustertest.OpPromote, retry)
			events := eventTexts{}
			r, err := joinerAt(t, fake, joinerName, newPeerURL, func(c *member.Config) { c.Observe = events.observe }).Join(ctx, newPeerURL)
			require.NoError(t, err, name)
			assert.Len(t, events[member.GotVote], 1, name)
			assert.NotZero(t, r.Promoted, name)
		})
	}
}

func TestUndoRemovesLearnerOnlyIfNoPromotionIsPending(t *testing.T) {
	refused := clustertest.Fault{Before: rpctypes.ErrMemberLearnerNotReady}
	for name, tc := range map[string]struct {
		first, second clustertest.Fault
		removals      int
	}{
		"lost, then unsent": {clustertest.Fault{Hang: true}, unsentRequest, 0},
		"refused twice":     {refused, refused, 1},
	} {
		withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
			ctx, tc.second.OnCall = context.WithCancel(ctx)
			fake.FaultNext(clustertest.OpPromote, tc.first, tc.second)
			_, err := joinerAt(t, fake, joinerName, newPeerURL, func(c *member.Config) { c.OnFailure = member.Undo }).Join(ctx, newPeerURL)
			require.Error(t, err, name)
			assert.Equal(t, tc.removals, fake.Count(clustertest.OpRemove), name)
		})
	}
}
