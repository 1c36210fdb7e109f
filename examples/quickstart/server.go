package main

import (
	"context"
	"errors"
	"net"
	"net/url"
	"path/filepath"
	"sync"
	"time"

	"go.etcd.io/etcd/server/v3/embed"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// server is an embedded etcd with temporary data. For data that must last, use the module embedded.
type server struct {
	name               string
	peerURL, clientURL url.URL
	reservations       []net.Conn
	config             *embed.Config

	mu   sync.Mutex
	etcd *embed.Etcd // nil if it is not running
}

func newServer(dir, name string) (*server, error) {
	s := &server{name: name}
	if err := errors.Join(s.reservePort(&s.peerURL), s.reservePort(&s.clientURL)); err != nil {
		return nil, err
	}
	cfg := embed.NewConfig()
	cfg.Name, cfg.Dir = name, filepath.Join(dir, name)
	cfg.ListenPeerUrls, cfg.AdvertisePeerUrls = []url.URL{s.peerURL}, []url.URL{s.peerURL}
	cfg.ListenClientUrls, cfg.AdvertiseClientUrls = []url.URL{s.clientURL}, []url.URL{s.clientURL}
	cfg.LogLevel, cfg.QuotaBackendBytes = "panic", 8<<30
	cfg.UnsafeNoFsync = true // only for temporary data
	s.config = cfg
	return s, nil
}

// reservePort sets u to a free port and keeps a connection on that port open. etcd can still listen
// there, but the kernel assigns the port to no other socket in the meantime.
func (s *server) reservePort(u *url.URL) error {
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		return err
	}
	defer listener.Close()
	dialled, err := net.DialTCP("tcp", nil, listener.Addr().(*net.TCPAddr))
	if err != nil {
		return err
	}
	accepted, err := listener.Accept()
	s.reservations = append(s.reservations, dialled, accepted)
	*u = url.URL{Scheme: "http", Host: listener.Addr().String()}
	return err
}

// found starts the first member, and waits until the cluster has a version. That can take four seconds,
// and a member that starts earlier fails with "incompatible with current running cluster".
func (s *server) found(ctx context.Context) error {
	if err := s.start(s.config.InitialClusterFromName(s.config.Name), embed.ClusterStateFlagNew); err != nil {
		return err
	}
	for s.etcd.Server.ClusterVersion() == nil && ctx.Err() == nil {
		time.Sleep(10 * time.Millisecond)
	}
	return ctx.Err()
}

// start returns while etcd runs, and leaves a running etcd alone.
func (s *server) start(initialCluster, state string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.etcd != nil {
		return nil
	}
	s.config.InitialCluster, s.config.ClusterState = initialCluster, state
	etcd, err := embed.StartEtcd(s.config)
	if err != nil {
		return &cluster.ExitError{Code: 1, Output: err.Error()} // the join repeats the start if a peer had an outdated member list
	}
	s.etcd = etcd
	return nil
}

func (s *server) stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.etcd == nil {
		return
	}
	select {
	case <-s.etcd.Server.ReadyNotify(): // Close ends the requests first: a stopped etcd 3.7 panics on a status request
	default:
		s.etcd.Server.HardStop() // otherwise Close waits until the server is ready
	}
	s.etcd.Close()
	s.etcd = nil
}
