package main

import (
	"context"
	"sync/atomic"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/server/v3/embed"
	"google.golang.org/grpc"
)

// startGuarded is embed.StartEtcd for a program that must survive the removal of its member. A removed or stopped
// server panics on a status request of any client (etcd issue 21966), which would end the program.
//
// The guard must run before etcd's own interceptors, so it uses grpc.UnaryInterceptor. Add yours with grpc.ChainUnaryInterceptor.
func startGuarded(config *embed.Config) (*embed.Etcd, error) {
	var started atomic.Pointer[embed.Etcd]
	guard := func(ctx context.Context, request any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (response any, err error) {
		err = rpctypes.ErrGRPCStopped // the result unless the handler returns
		serve := func() {
			defer recoverIfRemoved()
			response, err = handle(ctx, request)
		}
		if etcd := started.Load(); etcd != nil && info.FullMethod == "/etcdserverpb.Maintenance/Status" {
			runUnlessStopped(etcd, serve)
		} else {
			serve()
		}
		return response, err
	}
	guarded := *config // a guard that is left in config would refuse the requests of the next server
	guarded.GRPCAdditionalServerOptions = append([]grpc.ServerOption{grpc.UnaryInterceptor(guard)}, config.GRPCAdditionalServerOptions...)
	etcd, err := embed.StartEtcd(&guarded)
	started.Store(etcd)
	return etcd, err
}

// recoverIfRemoved ends the panic of a server that has applied its own removal. Any other panic may have left a lock behind.
func recoverIfRemoved() {
	if cause := recover(); cause != nil && cause != "failed to find local ID in cluster members" {
		panic(cause)
	}
}

// runUnlessStopped calls f, and keeps the server from closing its database in the meantime. It skips f if the server is stopping.
func runUnlessStopped(etcd *embed.Etcd, f func()) {
	done := make(chan struct{})
	etcd.Server.GoAttach(func() {
		defer close(done)
		f()
	})
	select {
	case <-done:
	case <-etcd.Server.StopNotify():
	}
}
