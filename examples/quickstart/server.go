package main

import (
	"errors"
	"net"
	"net/url"
	"path/filepath"
	"sync"

	"go.etcd.io/etcd/server/v3/embed"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// server is an embedded etcd with temporary data. For data that must last, see examples/embedded.
type server struct {
	name, dir          string
	peerURL, clientURL url.URL
	reservations       []net.Conn

	mu   sync.Mutex
	etcd *embed.Etcd // nil if it is not running
}

func newServer(dir, name string) (*server, error) {
	s := &server{name: name, dir: filepath.Join(dir, name)}
	return s, errors.Join(s.reservePort(&s.peerURL), s.reservePort(&s.clientURL))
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

// start returns while etcd runs, and leaves a running etcd alone.
func (s *server) start(initialCluster, state string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.etcd != nil {
		return nil
	}
	cfg := embed.NewConfig()
	cfg.Name, cfg.Dir, cfg.InitialCluster, cfg.ClusterState = s.name, s.dir, initialCluster, state
	cfg.ListenPeerUrls, cfg.AdvertisePeerUrls = []url.URL{s.peerURL}, []url.URL{s.peerURL}
	cfg.ListenClientUrls, cfg.AdvertiseClientUrls = []url.URL{s.clientURL}, []url.URL{s.clientURL}
	cfg.LogLevel, cfg.QuotaBackendBytes = "panic", 8<<30
	cfg.UnsafeNoFsync = true // only for temporary data
	etcd, err := embed.StartEtcd(cfg)
	if err != nil {
		return &cluster.ExitError{Code: 1, Output: err.Error()} // the join repeats a start that was too early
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
