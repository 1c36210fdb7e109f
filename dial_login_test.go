package etcdjoin_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"

	"github.com/etcdjoin/etcdjoin"
	"github.com/etcdjoin/etcdjoin/cluster"
)

// slowHasher is a healthy server that needs four seconds to check a password.
type slowHasher struct {
	pb.UnimplementedAuthServer
	logins atomic.Int32
}

func (s *slowHasher) Authenticate(context.Context, *pb.AuthenticateRequest) (*pb.AuthenticateResponse, error) {
	s.logins.Add(1)
	time.Sleep(4 * time.Second)
	return &pb.AuthenticateResponse{Token: "token"}, nil
}

// Each further login would slow down the first one.
func TestDialSendsOneLoginIfServersAreSlowOrUnreachable(t *testing.T) {
	t.Parallel()
	hasher := new(slowHasher)
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(any, grpc.ServerStream) error { return rpctypes.ErrGRPCUserEmpty }))
	pb.RegisterAuthServer(server, hasher)
	defer server.Stop()
	config := etcdjoin.DialConfig{Username: "root", Password: "secret", LoginTimeout: time.Minute}
	for _, responds := range []bool{true, true, false} {
		listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
		require.NoError(t, err)
		t.Cleanup(func() { _ = listener.Close() })
		if responds {
			go func() { _ = server.Serve(listener) }()
		}
		config.Endpoints = append(config.Endpoints, "http://"+listener.Addr().String())
	}
	client, err := etcdjoin.Dial(config)
	require.NoError(t, err)
	client.Close()
	assert.EqualValues(t, 1, hasher.logins.Load())
}

func TestDialFailsIfServerRejectsPasswordAndSucceedsIfItCannotCheckIt(t *testing.T) {
	t.Parallel()
	for response, want := range map[error]error{
		rpctypes.ErrGRPCAuthFailed:             cluster.ErrDenied,
		rpctypes.ErrGRPCNoLeader:               nil,
		rpctypes.ErrGRPCTimeout:                nil,
		rpctypes.ErrGRPCNotSupportedForLearner: nil,
	} {
		server := grpc.NewServer(grpc.UnknownServiceHandler(func(any, grpc.ServerStream) error { return response }))
		defer server.Stop()
		listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
		require.NoError(t, err)
		go func() { _ = server.Serve(listener) }()
		config := etcdjoin.DialConfig{Endpoints: []string{"http://" + listener.Addr().String()}, Username: "root", Password: "secret"}
		if want == nil {
			config.LoginTimeout = 500 * time.Millisecond
		}
		client, err := etcdjoin.Dial(config)
		assert.ErrorIs(t, err, want, response)
		client.Close()
	}
}
