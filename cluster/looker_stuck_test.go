package cluster_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// Voter 3 becomes a cluster of one with an earlier term, as a reinstalled founder does. It serves the request that
// checks whether it is stuck. If the next member list came from it, the cluster would seem to have one voter.
func TestCheckOfSecondClusterKeepsSourceOfMemberList(t *testing.T) {
	onMemoryNet(t, func(t *testing.T, n *memoryNet) {
		var split atomic.Bool
		rewrite := grpc.ChainUnaryInterceptor(func(ctx context.Context, r any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
			response, err := next(ctx, r)
			switch response := response.(type) {
			case *pb.StatusResponse:
				response.Leader, response.RaftTerm = 1, 5
				if split.Load() && response.Header.MemberId == 3 {
					response.Leader, response.RaftTerm = 3, 2
				}
			case *pb.MemberListResponse:
				if split.Load() && response.Header.MemberId == 3 {
					response.Members = response.Members[2:]
				}
			}
			return response, err
		})
		for id := range uint64(3) {
			n.voter(t, id+1, 3, rewrite)
		}
		client, _ := n.client(t, memoryURL(1))
		looker := cluster.NewLooker(t.Context(), client, func() {})
		defer looker.Close()
		_, err := looker.Look(within(t, time.Minute), true)
		require.NoError(t, err)

		split.Store(true)
		_, err = looker.Look(within(t, time.Minute), true)
		assert.ErrorIs(t, err, cluster.ErrDiverged)
	})
}
