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

// Leader is the server of the cluster that leads it, a joiner perhaps. It
// waits until there is one.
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

// A request is asked of one server, with a client of it alone.
type request func(context.Context, *clientv3.Client) error

// leads is nil for a leader.
func (s *Server) leads(ctx context.Context) error {
	self, leader, err := s.follows(ctx)
	if err == nil && self != leader {
		err = errors.New("it does not lead")
	}
	return err
}

// isLed is nil for whoever has a leader.
func (s *Server) isLed(ctx context.Context) error {
	_, leader, err := s.follows(ctx)
	if err == nil && leader == 0 {
		err = errors.New("it has no leader")
	}
	return err
}

// follows is the server's own ID and its leader's. An embedded one is not asked for its
// Status: one that was just removed panics, and would end the test process.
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

var errNobody = errors.New("no server answers as it should")

// first asks one server after the other, voters before joiners, and returns the first
// that answers without an error. Each has a quarter of the time left, so that a silent one
// costs no other its time.
func (c *Cluster) first(ctx context.Context, ask func(*Server, context.Context) error) (*Server, error) {
	errs := []error{errNobody}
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

// atLeader asks whoever leads at each try: any other server may be cut off. Where none of
// ours does for longer than an election takes, it is one that the test runs without us.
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

// askLeader fails the test by any answer that [insist] does not take for a success.
func (c *Cluster) askLeader(what string, wait error, ask request, done ...error) {
	c.tb.Helper()
	if err := insist(c.ctx, wait, c.atLeader(ask), done...); err != nil {
		c.tb.Fatalf("etcdtest: %s: %v", what, err)
	}
}

// insist tries until etcd answers, and with something else than wait. After an answer that
// was lost, those of done say that what was asked had been done. No try is given up before
// etcd itself would: an added voter may have taken the quorum that a second one needs.
func insist(ctx context.Context, wait error, try func(context.Context) error, done ...error) error {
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
		case is(errNobody), is(wait):
			return answer
		case unanswered(answer):
			lost = true
			return answer
		}
		return nil
	})
	return cmp.Or(err, answer)
}

// unanswered reports whether err leaves open what became of a request: there was no
// leader, it lost its lead or was removed meanwhile, or it was silent.
func unanswered(err error) bool {
	var said rpctypes.EtcdError
	return errors.As(err, &said) && said.Code() == codes.Unavailable || status.Code(err) == codes.Unavailable ||
		status.Convert(err).Message() == "raft: stopped" || silent(err)
}

// silent reports whether err is that nothing was heard in time.
func silent(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || status.Code(err) == codes.DeadlineExceeded
}
