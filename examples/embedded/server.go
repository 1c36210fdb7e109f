package main

import (
	"context"
	"errors"
	"sync"

	"go.etcd.io/etcd/server/v3/embed"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// server runs etcd from the configuration file that the library writes.
type server struct {
	configFile string

	mu   sync.Mutex
	etcd *embed.Etcd // nil if it is not running
}

// run starts etcd and returns before it is ready, because that may need the other members.
func (s *server) run(_ context.Context, restart bool) error {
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
	if s.etcd, err = embed.StartEtcd(config); err != nil {
		return &cluster.ExitError{Code: 1, Output: err.Error()} // the join repeats a start that was too early
	}
	return nil
}

func (s *server) stop(context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.close()
	return nil
}

func (s *server) close() {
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

// wait returns nil when ctx ends, and an error if etcd stops earlier.
func (s *server) wait(ctx context.Context) error {
	s.mu.Lock()
	etcd := s.etcd
	s.mu.Unlock()
	if etcd == nil {
		return errors.New("another process already serves as this member")
	}
	select {
	case <-ctx.Done():
		return nil
	case <-etcd.Server.StopNotify():
		return errors.New("etcd has stopped; its member may have been removed")
	case err := <-etcd.Err():
		return err
	}
}
