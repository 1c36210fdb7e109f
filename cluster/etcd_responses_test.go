package cluster_test

import (
	"context"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/member"
)

// editing makes a server change each response of type T before it is sent.
func editing[T any](edit func(T)) grpc.ServerOption {
	return grpc.ChainUnaryInterceptor(func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
		resp, err := handle(ctx, req)
		if typed, ok := resp.(T); ok && err == nil {
			edit(typed)
		}
		return resp, err
	})
}

func TestResponsesWithMissingPartsCauseNoPanic(t *testing.T) {
	edits := map[string]grpc.ServerOption{
		"everything": editing(func(resp any) { reflect.ValueOf(resp).Elem().SetZero() }),
		"member ID":  editing(func(r *pb.MemberListResponse) { r.Members = []*pb.Member{{}} }),
		"URLs":       editing(func(r *pb.MemberListResponse) { r.Members = []*pb.Member{{ID: 1, Name: "m1"}, {ID: 2}} }),
	}
	for _, name := range []string{"Header", "Member", "Members", "Version", "Leader", "DowngradeInfo"} {
		edits[name] = editing(func(resp any) {
			if field := reflect.ValueOf(resp).Elem().FieldByName(name); field.IsValid() {
				field.SetZero()
			}
		})
	}
	for name, edit := range edits {
		t.Run(name, func(t *testing.T) {
			s := serve(t, &server{voter: true, fail: func(call string) error { return map[string]error{"revoke": rpctypes.ErrGRPCLeaseNotFound}[call] }}, edit)
			e, ctx, at := clientOf(t, cluster.ClientConfig{SkipPeer: true}, s.url), within(t, time.Minute), s.target()
			for _, request := range []func(context.Context, cluster.Target) (cluster.List, error){e.ListAt, e.Barrier} {
				list, err := request(ctx, at)
				assert.Equal(t, err == nil, len(list.Members) > 0)
			}
			status, err := e.Status(ctx, at)
			assert.Equal(t, err == nil, status.ID != 0)
			added, err := e.Add(ctx, at, []string{joinerURL}, true)
			assert.Equal(t, err == nil, added.ID != 0)
			snapshot, err := cluster.Look(ctx, e)
			assert.Equal(t, err == nil, len(snapshot.Members) > 0)
			for _, err := range []error{e.Promote(ctx, at, 9), e.Remove(ctx, at, 9), e.Update(ctx, at, 9, nil), e.MoveLeader(ctx, at, 9), e.MayChange(ctx, at)} {
				assert.NoError(t, err)
			}
		})
	}
}

func TestEndpointThatIsNoMemberIsSkippedOrRefused(t *testing.T) {
	proxy := serve(t, &server{voter: true}, editing(func(r *pb.MemberListResponse) { r.Header = nil }))
	kine := serve(t, &server{voter: true}, editing(func(r interface{ GetHeader() *pb.ResponseHeader }) { r.GetHeader().Reset() }))
	voter := serve(t, &server{voter: true})
	for cause, url := range map[string]string{"grpc-proxy": proxy.url, "kine": kine.url, "password": strings.Replace(voter.url, "http://", "root:SECRET@", 1)} {
		_, err := cluster.Await(within(t, time.Minute), clientOf(t, cluster.ClientConfig{SkipPeer: true}, url))
		require.ErrorIs(t, err, cluster.ErrEndpoint)
		assert.ErrorContains(t, err, cause)
		assert.NotContains(t, err.Error(), "SECRET")
		assert.False(t, member.Retryable(err))

		s, err := cluster.Look(within(t, time.Minute), clientOf(t, cluster.ClientConfig{SkipPeer: true}, voter.url, url))
		require.NoError(t, err)
		require.Len(t, s.Unused, 1)
		assert.Contains(t, s.Unused[0], cause)
		assert.NotContains(t, s.Unused[0], "SECRET")
	}
}

// The cleanup runs in another goroutine while NewClient returns. The race detector finds a conflict.
func TestNewClientWithClosedClientReturnsClosedClient(t *testing.T) {
	c := etcd(t, clientv3.Config{Endpoints: []string{deadURL(t)}})
	require.NoError(t, c.Close())
	for range 1000 {
		_, err := cluster.NewClient(c, cluster.ClientConfig{}).List(t.Context(), callerEndpoints)
		require.ErrorIs(t, err, cluster.ErrClosed)
	}
}
