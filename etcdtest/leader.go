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
	ctx, cancel := context.WithTimeout(c.ctx, membershipTimeout)
	defer cancel()
	var leader *Server
	err := poll(ctx, func(ctx context.Context) (err error) {
		leader, err = c.firstServer(ctx, (*Server).checkIsLeader)
		return err
	})
	if err != nil {
		c.tb.Fatalf("etcdtest: leader: %v", err)
	}
	return leader
}

// A request is called with a client that is connected to a single server.
type request func(context.Context, *clientv3.Client) error

// checkIsLeader returns nil if s is the leader.
func (s *Server) checkIsLeader(ctx context.Context) error {
	isLeader, _, err := s.leaderStatus(ctx)
	if err == nil && !isLeader {
		err = errors.New("the server is not the leader")
	}
	return err
}

// checkHasLeader returns nil if s has a leader.
func (s *Server) checkHasLeader(ctx context.Context) error {
	_, hasLeader, err := s.leaderStatus(ctx)
	if err == nil && !hasLeader {
		err = errors.New("the server has no leader")
	}
	return err
}

// leaderStatus reports whether the server is the leader, and whether it has one. It avoids Status on embedded servers,
// because Status panics on a member that was just removed, which would end the test process.
func (s *Server) leaderStatus(ctx context.Context) (isLeader, hasLeader bool, err error) {
	if r, ok := s.currentRun().(embedded); ok {
		self, leader, err := r.Leader()
		return self == leader, leader != 0, err
	}
	err = s.send(ctx, func(ctx context.Context, cli *clientv3.Client) error {
		status, err := cli.Status(ctx, s.ClientURL)
		if err == nil {
			isLeader, hasLeader = status.Header.MemberId == status.Leader, status.Leader != 0
		}
		return err
	})
	if rejectsUser(err) { // newer releases require a login for Status, but none for the metrics
		is, _ := s.Metric("etcd_server_is_leader")
		has, _ := s.Metric("etcd_server_has_leader")
		return is == 1, has == 1, nil
	}
	return isLeader, hasLeader, err
}

var errNoServer = errors.New("no suitable server responded")

// firstServer calls try for each server, voters before joiners, and returns the first that
// succeeds. Each gets a quarter of the remaining time, so that a hanging server leaves time for
// the others.
func (c *Cluster) firstServer(ctx context.Context, try func(*Server, context.Context) error) (*Server, error) {
	errs := []error{errNoServer}
	for _, s := range c.awakeServers() {
		end, _ := ctx.Deadline()
		err := withTimeout(ctx, time.Until(end)/4, func(ctx context.Context) error { return try(s, ctx) })
		if err == nil {
			return s, nil
		}
		errs = append(errs, fmt.Errorf("%s: %w", s.Name, err))
	}
	return nil, errors.Join(errs...)
}

// awakeServers returns the servers that are running and not paused.
func (c *Cluster) awakeServers() []*Server {
	return slices.DeleteFunc(c.all(), func(s *Server) bool { return !s.awake() })
}

func (c *Cluster) all() []*Server {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.servers)
}

func (s *Server) send(ctx context.Context, req request) error {
	cli, err := s.dial()
	if err != nil {
		return err
	}
	defer cli.Close()
	return req(ctx, cli)
}

// atLeader sends each attempt to the server that [Cluster.withLeader] chooses.
func (c *Cluster) atLeader(req request) func(context.Context) error {
	return c.withLeader(func(s *Server, ctx context.Context) error { return s.send(ctx, req) })
}

// withLeader sends each attempt to the current leader, because other servers may be partitioned. If
// it finds no leader for longer than an election takes, it uses a follower: the test may have
// started the leader without this package.
func (c *Cluster) withLeader(try func(*Server, context.Context) error) func(context.Context) error {
	began := time.Now()
	return func(ctx context.Context) error {
		leader, err := c.firstServer(ctx, (*Server).checkIsLeader)
		if err != nil && time.Since(began) > writeTimeout {
			leader, err = c.firstServer(ctx, (*Server).checkHasLeader)
		}
		if err != nil {
			return err
		}
		return try(leader, ctx)
	}
}

// sendToLeader sends a request to the leader and fails the test if [retryWhile] returns an error.
func (c *Cluster) sendToLeader(what string, wait error, req request, done ...error) {
	c.tb.Helper()
	if err := retryWhile(c.ctx, wait, c.atLeader(req), done...); err != nil {
		c.tb.Fatalf("etcdtest: %s: %v", what, err)
	}
}

// retryWhile retries until etcd responds with something other than the error passed as wait. After a
// lost response, the errors in done mean that the earlier attempt succeeded. Each attempt may take
// longer than etcd's own timeout, because adding a voter can break the quorum that a retry needs.
func retryWhile(ctx context.Context, wait error, try func(context.Context) error, done ...error) error {
	ctx, cancel := context.WithTimeout(ctx, membershipTimeout)
	defer cancel()
	var result error
	lost := false
	err := pollFrom(ctx, writeTimeout, func(ctx context.Context) error {
		result = try(ctx)
		is := func(target error) bool { return errors.Is(result, target) }
		switch {
		case lost && slices.ContainsFunc(done, is):
			result = nil
		case is(errNoServer), is(wait):
			return result
		case outcomeUnknown(result):
			lost = true
			return result
		}
		return nil
	})
	return withLoginAdvice(cmp.Or(err, result))
}

// outcomeUnknown reports whether err leaves the result of a request unknown: the leader was missing,
// changed, was removed or timed out.
func outcomeUnknown(err error) bool {
	var etcdErr rpctypes.EtcdError
	return errors.As(err, &etcdErr) && etcdErr.Code() == codes.Unavailable || status.Code(err) == codes.Unavailable ||
		status.Convert(err).Message() == "raft: stopped" || isTimeout(err)
}

// isTimeout reports whether err is a timeout.
func isTimeout(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || status.Code(err) == codes.DeadlineExceeded
}
