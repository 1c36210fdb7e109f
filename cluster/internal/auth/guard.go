package auth

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/stats"

	"github.com/etcdjoin/etcdjoin/internal/classify"
)

type serverKey struct{}

// WithServer returns a context whose requests carry the token only after their server has reported s.ClusterID.
func WithServer(ctx context.Context, s Server) context.Context {
	return context.WithValue(ctx, serverKey{}, s)
}

// guard adds the token to the requests of one connection. Streams get no token.
type guard struct {
	token    credentials.PerRPCCredentials
	reported atomic.Uint64 // the cluster ID that the connected server has reported; 0 if none
}

// sendToken is a gRPC interceptor that checks the server's cluster, and then sends the request with the token.
func (g *guard) sendToken(
	ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption,
) error {
	if !strings.HasPrefix(method, "/etcdserverpb.") { // the pool checks a connection with an unknown method
		return invoke(ctx, method, req, reply, conn, opts...)
	}
	// A learner and etcd's grpc-proxy report their cluster only in their status, which can need the token.
	status, isStatus := reply.(*pb.StatusResponse)
	err := g.checkCluster(ctx, conn)
	reportsOnlyInStatus := classify.FromLearner(err) || errors.Is(err, errNoClusterID)
	if needed := isStatus && reportsOnlyInStatus; err != nil && !needed {
		return err
	}
	err = invoke(ctx, method, req, reply, conn, append([]grpc.CallOption{grpc.PerRPCCredentials(g.token)}, opts...)...)
	if err == nil && isStatus {
		g.reported.Store(status.GetHeader().GetClusterId())
	}
	return err
}

// checkCluster returns an error unless the server on conn is in the cluster that ctx expects. It sends one request per connection.
func (g *guard) checkCluster(ctx context.Context, conn *grpc.ClientConn) error {
	s, _ := ctx.Value(serverKey{}).(Server)
	hasReported := g.reported.Load() == s.ClusterID && conn.GetState() == connectivity.Ready
	if s.ClusterID == 0 || hasReported {
		return nil
	}
	err := s.checkClusterWithoutLogin(ctx, conn)
	if err == nil {
		g.reported.Store(s.ClusterID)
	}
	return err
}

// HandleConn forgets the cluster ID if gRPC connects again, because another server may have taken the address.
// It implements [stats.Handler], like the following methods.
func (g *guard) HandleConn(context.Context, stats.ConnStats) { g.reported.Store(0) }

func (*guard) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }
func (*guard) TagRPC(ctx context.Context, _ *stats.RPCTagInfo) context.Context   { return ctx }
func (*guard) HandleRPC(context.Context, stats.RPCStats)                         {}
