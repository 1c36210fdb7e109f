package main

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"go.etcd.io/etcd/server/v3/embed"
)

// A server is one run of an embedded etcd. A nil server has never run.
type server struct {
	etcd    atomic.Pointer[embed.Etcd] // nil before etcd listens and after it exits
	serving chan struct{}              // closed when etcd serves requests
	quit    chan struct{}
	once    sync.Once
	done    chan struct{}
	err     error // set before done is closed
}

// launch starts etcd in the background. A joining server first requests the member list from its
// peers, which takes ten seconds for each peer that hangs.
func launch(cfg *embed.Config) *server {
	s := &server{serving: make(chan struct{}), quit: make(chan struct{}), done: make(chan struct{})}
	go func() {
		defer close(s.done)
		s.err = s.run(cfg)
	}()
	return s
}

func (s *server) run(cfg *embed.Config) error {
	etcd, err := embed.StartEtcd(cfg)
	if err != nil {
		return err
	}
	s.etcd.Store(etcd)
	err = s.await(etcd)
	s.etcd.Store(nil)
	// Close alone would transfer the leadership and wait for a client port that may not be serving
	// yet. The demo can skip both.
	etcd.Server.HardStop()
	etcd.Close()
	return err
}

// await returns when the server exits or stop is called.
func (s *server) await(etcd *embed.Etcd) error {
	ready := etcd.Server.ReadyNotify()
	for {
		select {
		case <-ready:
			close(s.serving)
			ready = nil
		case <-s.quit:
			return nil
		case <-etcd.Server.StopNotify(): // the server's member was removed
			return nil
		case err := <-etcd.Err():
			return err
		}
	}
}

// ready waits until the server takes requests.
func (s *server) ready(ctx context.Context) error {
	select {
	case <-s.serving:
		return nil
	case <-s.done:
		return errors.Join(errors.New("etcd exited"), s.err)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// listening returns the embedded etcd; nil if it is not running.
func (s *server) listening() *embed.Etcd {
	if s == nil {
		return nil
	}
	return s.etcd.Load()
}

func (s *server) ended() bool {
	select {
	case <-s.done:
		return true
	default:
		return false
	}
}

// stop stops the server and waits until it has exited.
func (s *server) stop() {
	if s != nil {
		s.once.Do(func() { close(s.quit) })
		<-s.done
	}
}
