package cluster_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/classify"
)

// listedAddress is the client URL of member 2, with a client whose only endpoint is member 1.
type listedAddress struct {
	tokens
	net      *memoryNet
	endpoint *server
	etcd     *clientv3.Client
	client   *cluster.EtcdClient
	target   cluster.Target

	withToken, checks, unknown atomic.Int64 // the numbers of requests with a token, of watches and of unknown methods at this address
}

func onListedAddress(t *testing.T, test func(*testing.T, *listedAddress)) {
	onMemoryNet(t, func(t *testing.T, n *memoryNet) {
		a := &listedAddress{net: n}
		a.endpoint = n.voter(t, 1, 2, grpc.UnaryInterceptor(a.check))
		a.etcd = etcd(t, clientv3.Config{
			Endpoints: []string{a.endpoint.url}, Username: "root", Password: "secret", Logger: zap.NewNop(),
			DialOptions: []grpc.DialOption{grpc.WithContextDialer(n.dial)},
		})
		a.client = cluster.NewClient(a.etcd, cluster.ClientConfig{SkipPeer: true, Dialer: noHTTP})
		a.target = cluster.Target{ClusterID: clusterID, ID: 2, ClientURLs: []string{memoryURL(2)}}
		test(t, a)
	})
}

// serve starts a server at the address, which responds to watches with watch.
func (a *listedAddress) serve(t *testing.T, watch func(grpc.ServerStream) error) *server {
	record := func(ctx context.Context) {
		if len(metadata.ValueFromIncomingContext(ctx, rpctypes.TokenFieldNameGRPC)) > 0 {
			a.withToken.Add(1)
		}
	}
	unary := func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
		record(ctx)
		return handle(ctx, req)
	}
	stream := func(_ any, s grpc.ServerStream, info *grpc.StreamServerInfo, _ grpc.StreamHandler) error {
		record(s.Context())
		if info.FullMethod != "/etcdserverpb.Watch/Watch" {
			a.unknown.Add(1)
			return errors.New("unknown method")
		}
		a.checks.Add(1)
		return watch(s)
	}
	unknown := func(any, grpc.ServerStream) error { return nil } // lets the interceptor see unknown methods
	return a.net.voter(t, 2, 2, grpc.UnaryInterceptor(unary), grpc.StreamInterceptor(stream), grpc.UnknownServiceHandler(unknown))
}

func reporting(id cluster.ID) func(grpc.ServerStream) error {
	return func(s grpc.ServerStream) error {
		return s.SendMsg(&pb.WatchResponse{Header: &pb.ResponseHeader{ClusterId: uint64(id), MemberId: 7}})
	}
}

func refusingAsLearner(grpc.ServerStream) error { return rpctypes.ErrGRPCNotSupportedForLearner }

func TestListedAddressGetsTokenOnlyAfterItReportsClusterID(t *testing.T) {
	requests := map[string]func(context.Context, *listedAddress) error{
		"fallback": func(ctx context.Context, a *listedAddress) error {
			_, _ = a.client.List(ctx, callerEndpoints)
			a.endpoint.grpc.Stop()
			synctest.Wait() // until the client has noticed the closed connection
			_, err := a.client.List(ctx, callerEndpoints)
			return err
		},
		"first list": func(ctx context.Context, a *listedAddress) error { // from the voters that this host's server lists
			_, err := a.client.List(ctx, a.target)
			return err
		},
		"write": func(ctx context.Context, a *listedAddress) error { return a.client.Remove(ctx, a.target, 9) },
	}
	for name, request := range requests {
		for _, id := range []cluster.ID{clusterID, clusterID + 1} {
			onListedAddress(t, func(t *testing.T, a *listedAddress) {
				a.serve(t, reporting(id))
				switch err := request(within(t, time.Minute), a); {
				case id == clusterID:
					assert.NoError(t, err, name)
				case name == "fallback":
					assert.True(t, classify.Refused(err), "the error of the endpoint: %v", err)
				default:
					assert.ErrorIs(t, err, cluster.ErrWrongCluster, name)
				}
				assert.EqualValues(t, 1, min(a.checks.Load(), 1), name)
				assert.Equal(t, id == clusterID, a.withToken.Load() > 0, "%s at cluster %s", name, id)
			})
		}
	}
}

func TestLookNamesOtherClusterAtListedAddressAndSendsItNoToken(t *testing.T) {
	onListedAddress(t, func(t *testing.T, a *listedAddress) {
		a.serve(t, reporting(clusterID+1))
		state, err := cluster.Look(within(t, time.Minute), a.client)
		require.NoError(t, err)
		second, _ := state.ByID(2)
		assert.ErrorContains(t, second.Err, "cluster c2 responds instead of member 2")
		assert.Zero(t, a.withToken.Load())
	})
}

func TestClusterIsCheckedOncePerConnection(t *testing.T) {
	onListedAddress(t, func(t *testing.T, a *listedAddress) {
		member, ctx := a.serve(t, reporting(clusterID)), within(t, time.Minute)
		for range 3 {
			_, err := a.client.ListAt(ctx, a.target)
			require.NoError(t, err)
		}
		assert.EqualValues(t, 1, a.checks.Load())

		member.grpc.Stop()
		time.Sleep(time.Second)
		a.serve(t, reporting(clusterID+1))
		a.withToken.Store(0)
		for range 2 { // only the first request finds the connection idle
			_, err := a.client.ListAt(ctx, a.target)
			assert.ErrorIs(t, err, cluster.ErrWrongCluster)
		}
		assert.Zero(t, a.withToken.Load())
	})
}

func TestCallersEndpointGetsTokenWithoutCheck(t *testing.T) {
	onListedAddress(t, func(t *testing.T, a *listedAddress) {
		a.etcd.SetEndpoints(a.serve(t, reporting(0)).url)
		require.NoError(t, a.client.Remove(within(t, time.Minute), a.target, 9))
		assert.Zero(t, a.checks.Load())
		assert.NotZero(t, a.withToken.Load())
	})
}

func TestLearnerOrProxyGetsTokenOnlyWithRequestForStatus(t *testing.T) {
	for refusal, watch := range map[string]func(grpc.ServerStream) error{
		"not supported for learner": refusingAsLearner, "reports no cluster ID": reporting(0),
	} {
		onListedAddress(t, func(t *testing.T, a *listedAddress) {
			a.serve(t, watch)
			_, err := a.client.List(within(t, time.Minute), a.target)
			assert.ErrorContains(t, err, refusal)
			assert.NotErrorIs(t, err, cluster.ErrWrongCluster)
			assert.Zero(t, a.withToken.Load())

			a.checks.Store(0)
			for range 2 {
				_, err = a.client.Status(within(t, time.Minute), a.target)
				require.NoError(t, err)
			}
			assert.EqualValues(t, 2, a.withToken.Load())
			assert.EqualValues(t, 1, a.checks.Load(), "the first status has reported the cluster")
		})
	}
}

// The timeouts make the pool check the connection with a request of its own.
func TestListedAddressThatIgnoresCheckGetsNoToken(t *testing.T) {
	onListedAddress(t, func(t *testing.T, a *listedAddress) {
		// A response at the request's own deadline could arrive before the client notices that deadline.
		a.serve(t, func(grpc.ServerStream) error { <-t.Context().Done(); return nil })
		for range 3 {
			_, err := a.client.Status(within(t, 2*time.Second), a.target)
			assert.ErrorIs(t, err, context.DeadlineExceeded)
		}
		assert.NotZero(t, a.unknown.Load(), "the pool has not checked the connection")
		assert.Zero(t, a.withToken.Load())
	})
}

func TestRejectedFixedTokenIsTriedOnlyAtVotersOfCluster(t *testing.T) {
	for name, watch := range map[string]func(grpc.ServerStream) error{
		"voter": reporting(clusterID), "other cluster": reporting(clusterID + 1), "learner": refusingAsLearner,
	} {
		onListedAddress(t, func(t *testing.T, a *listedAddress) {
			a.serve(t, watch)
			a.etcd.Username, a.etcd.Password = "", "" // like Config.Token, which needs clientv3 3.7
			requireListBy(t, 1, a.client)
			a.valid.Add(1)
			err := a.client.MayChange(within(t, time.Minute), callerEndpoints)
			require.ErrorIs(t, err, rpctypes.ErrInvalidAuthToken, name)
			assert.Equal(t, name != "voter", classify.CannotLogIn(err), name)
			assert.Equal(t, name == "voter", a.withToken.Load() > 0, name)
		})
	}
}
