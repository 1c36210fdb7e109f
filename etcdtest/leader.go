package etcdtest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Leader waits until the cluster has a leader and returns it. The leader may be a joiner.
func (c *Cluster) Leader() *Server {
	c.tb.Helper()
	ctx, cancel := context.WithTimeout(c.ctx, memberWithin)
	defer cancel()
	var leader *Server
	err := poll(ctx, func(ctx context.Context) (err error) {
		leader, err = c.first(ctx, (*Server).leads)
		return err
	})
	if err != nil {
		c.tb.Fatalf("etcdtest: leader: %v", err)
	}
	return leader
}

// A request is called with a client that is connected to a single server.
type request func(context.Context, *clientv3.Client) error

// leads returns nil if s is the leader.
func (s *Server) leads(ctx context.Context) error {
	self, leader, err := s.follows(ctx)
	if err == nil && self != leader {
		err = errors.New("it does not lead")
	}
	return err
}

// isLed returns nil if s has a leader.
func (s *Server) isLed(ctx context.Context) error {
	_, leader, err := s.follows(ctx)
	if err == nil && leader == 0 {
		err = errors.New("it has no leader")
	}
	return err
}

// follows returns the IDs of the server and of its leader. It avoids Status on embedded servers,
// because Status panics on a member that was just removed, which would end the test process.
func (s *Server) follows(ctx context.Context) (self, leader uint64, err error) {
	if r, ok := s.present().(embedded); ok {
		return r.Leader()
	}
	err = s.ask(ctx, func(ctx context.Context, cli *clientv3.Client) error {
		status, err := cli.Status(ctx, s.ClientURL)
		if err == nil {
			self, leader = status.Header.MemberId, status.Leader
		}
		return err
	})
	return self, leader, err
}

var errNoServer = errors.New("no server answers as it should")

// first calls ask for each server, voters before joiners, and returns the first that succeeds. Each
// gets a quarter of the remaining time, so that a hanging server leaves time for the others.
func (c *Cluster) first(ctx context.Context, ask func(*Server, context.Context) error) (*Server, error) {
	errs := []error{errNoServer}
	for _, s := range c.awake() {
		end, _ := ctx.Deadline()
		err := within(ctx, time.Until(end)/4, func(ctx context.Context) error { return ask(s, ctx) })
		if err == nil {
			return s, nil
		}
		errs = append(errs, fmt.Errorf("%s: %w", s.Name, err))
	}
	return nil, errors.Join(errs...)
}

// awake are the servers that run and are not paused.
func (c *Cluster) awake() []*Server {
	return slices.DeleteFunc(c.all(), func(s *Server) bool { return !s.awake() })
}

func (c *Cluster) all() []*Server {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.servers)
}

func (s *Server) ask(ctx context.Context, ask request) error {
	cli, err := s.dial()
	if err != nil {
		return err
	}
	defer cli.Close()
	return ask(ctx, cli)
}

// atLeader sends each attempt to the current leader, because other servers may be partitioned. If
// it finds no leader for longer than an election takes, it uses a follower: the test may have
// started the leader outside this package.
func (c *Cluster) atLeader(ask request) func(context.Context) error {
	began := time.Now()
	return func(ctx context.Context) error {
		leader, err := c.first(ctx, (*Server).leads)
		if err != nil && time.Since(began) > writeWithin {
			leader, err = c.first(ctx, (*Server).isLed)
		}
		if err != nil {
			return err
		}
		return leader.ask(ctx, ask)
	}
}

// askLeader sends a request to the leader and fails the test if [retryWhile] returns an error.
func (c *Cluster) askLeader(what string, wait error, ask request, done ...error) {
	c.tb.Helper()
	if err := retryWhile(c.ctx, wait, c.atLeader(ask), done...); err != nil {
		c.tb.Fatalf("etcdtest: %s: %v", what, err)
	}
}

// retryWhile retries until etcd responds with something other than the error wait. After a lost
// response, the errors in done mean that the earlier attempt succeeded. Each attempt may take
// longer than etcd's own timeout, because adding a voter can break the quorum that a retry needs.
func retryWhile(ctx context.Context, wait error, try func(context.Context) error, done ...error) error {
	ctx, cancel := context.WithTimeout(ctx, memberWithin)
	defer cancel()
	var answer error
	lost := false
	err := pollFrom(ctx, writeWithin, func(ctx context.Context) error {
		answer = try(ctx)
		is := func(said error) bool { return errors.Is(answer, said) }
		switch {
		case lost && slices.ContainsFunc(done, is):
			answer = nil
		case is(errNoServer), is(wait):
			return answer
		case unanswered(answer):
			lost = true
			return answer
		}
		return nil
	})
	return cmp.Or(err, answer)
}

// unanswered reports whether err leaves the result of a request unknown: the leader was missing,
// changed, was removed or timed out.
func unanswered(err error) bool {
	var said rpctypes.EtcdError
	return errors.As(err, &said) && said.Code() == codes.Unavailable || status.Code(err) == codes.Unavailable ||
		status.Convert(err).Message() == "raft: stopped" || silent(err)
}

// silent reports whether err is a timeout.
func silent(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || status.Code(err) == codes.DeadlineExceeded
}
