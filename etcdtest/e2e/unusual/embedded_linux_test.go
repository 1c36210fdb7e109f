package unusual_test

import (
	"context"
	"sync"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/server/v3/embed"
	"google.golang.org/grpc"

	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
)

// embedEtcd runs etcd inside the program, like examples/embedded.
func embedEtcd(p *program) error {
	server := &embeddedServer{host: p.host, configFile: p.configFile()}
	p.hooks = func(_ call, spec manifest.Spec) (member.Config, error) {
		return spec.ConfigFile(server.configFile, server.run, server.stop), nil
	}
	return nil
}

type embeddedServer struct {
	host
	configFile string

	mu   sync.Mutex
	etcd *embed.Etcd // nil if it is stopped
}

func (s *embeddedServer) run(_ context.Context, restart bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.etcd != nil && !restart {
		return nil
	}
	s.close()
	config, err := embed.ConfigFromFile(s.configFile)
	if err != nil {
		return err
	}
	config.LogOutputs = []string{s.etcdLog()}
	config.GRPCAdditionalServerOptions = []grpc.ServerOption{grpc.UnaryInterceptor(survivePanic)}
	s.etcd, err = embed.StartEtcd(config)
	return err
}

func (s *embeddedServer) stop(context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.close()
	return nil
}

func (s *embeddedServer) close() {
	if s.etcd == nil {
		return
	}
	select {
	case <-s.etcd.Server.ReadyNotify():
	default:
		s.etcd.Server.HardStop() // otherwise Close waits until the server is ready
	}
	s.etcd.Close()
	s.etcd = nil
}

// survivePanic keeps the program alive if a removed or stopped server panics on a status request (etcd issue 21966).
func survivePanic(ctx context.Context, request any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (response any, err error) {
	defer func() {
		if recover() != nil {
			response, err = nil, rpctypes.ErrGRPCStopped
		}
	}()
	return handle(ctx, request)
}
