package cluster

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/etcdjoin/etcdjoin/internal/classify"
	"github.com/etcdjoin/etcdjoin/internal/pace"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
)

// conns keeps one gRPC connection per endpoint. A connection that has failed is
// thrown away: gRPC would wait up to two minutes before it tries again, and fail
// every call at once until then.
type conns struct {
	dial   func(endpoint string) (*grpc.ClientConn, error)
	life   context.Context // ends when they are closed
	end    context.CancelFunc
	mu     sync.Mutex
	open   map[string]*link
	closed bool
}

type link struct {
	ready   chan struct{} // closed when conn and err are set
	conn    *grpc.ClientConn
	err     error
	version string // of the server, once it told
	by      ID     // which member that was
	users   int    // calls under way
	dropped bool   // no new call takes it; its last user closes it
}

// get returns the connection to an endpoint, dialling it once for all who wait:
// a caller's client with a blocking dial option would block here.
func (c *conns) get(ctx context.Context, ep string) (*link, error) {
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		return nil, reason.ErrClosed
	}
	l, ok := c.open[ep]
	if !ok {
		l = &link{ready: make(chan struct{})}
		if c.open == nil {
			c.open = map[string]*link{}
		}
		c.open[ep] = l
		go c.connect(ep, l)
	}
	l.users++
	c.mu.Unlock()
	select {
	case <-ctx.Done():
		c.release(l)
		return nil, ctx.Err()
	case <-l.ready:
		if l.err != nil {
			c.release(l)
		}
		return l, l.err
	}
}

// release ends one use of a connection. A dropped one is closed by its last user:
// what a closed connection cancels, clientv3's interceptor repeats a hundred times,
// so that all others would learn of a refused dial after two seconds and a half.
func (c *conns) release(l *link) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if l.users--; l.dropped && l.users == 0 {
		_ = l.conn.Close()
	}
}

func (c *conns) connect(ep string, l *link) {
	l.conn, l.err = c.dial(ep)
	close(l.ready)
	c.mu.Lock()
	defer c.mu.Unlock()
	if l.err != nil && c.open[ep] == l {
		delete(c.open, ep)
	}
	if c.closed && l.err == nil {
		_ = l.conn.Close()
	}
}

// drop forgets a connection that cannot be had. One that is still connecting
// stays, whatever ended the call: others may wait for it, and to close it would
// fail them too.
func (c *conns) drop(ctx context.Context, ep string, l *link) {
	conn := l.conn
	if conn.GetState() == connectivity.Connecting {
		// gRPC fails the calls first and changes the state after: without this
		// moment the next call would get this one's error once more.
		moment, cancel := context.WithTimeout(ctx, 10*time.Millisecond)
		conn.WaitForStateChange(moment, connectivity.Connecting)
		cancel()
	}
	if state := conn.GetState(); state != connectivity.TransientFailure && state != connectivity.Shutdown {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open[ep] == l {
		delete(c.open, ep)
		l.dropped = true
	}
}

func (c *conns) versionOf(ep string) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if l, ok := c.open[ep]; ok {
		return l.version
	}
	return ""
}

// told notes what the server at an endpoint has said of itself.
func (c *conns) told(ep string, st *pb.StatusResponse) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if l, ok := c.open[ep]; ok {
		l.version, l.by = st.Version, ID(st.Header.GetMemberId())
	}
}

func (c *conns) close() {
	c.end()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	for ep, l := range c.open {
		select {
		case <-l.ready:
			if l.err == nil {
				_ = l.conn.Close()
			}
		default: // connect closes it
		}
		delete(c.open, ep)
	}
}

// do makes a call that ends when the connections are closed, too: what a closed one
// cancels, clientv3's interceptor repeats, for two seconds and a half.
func (c *conns) do(ctx context.Context, l *link, call func(context.Context, *grpc.ClientConn) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.life, cancel)()
	return call(ctx, l.conn)
}

// call makes one call to one endpoint and normalises its error.
func (e *EtcdClient) call(ctx context.Context, ep string, do func(context.Context, *grpc.ClientConn) error) error {
	l, err := e.conns.get(ctx, ep)
	if err == nil {
		defer e.conns.release(l)
		if err = e.conns.do(ctx, l, do); err != nil {
			e.conns.drop(ctx, ep, l)
		}
	}
	return e.mistaken(ctx, ep, classify.Normalise(ctx, err))
}

// write sends one write, once, to the first of the target's endpoints that a
// connection is up to. Where there is none all are tried together: dead ones cost one
// EndpointTimeout, not the whole deadline (P-E5), and a write that was sent is never
// sent elsewhere.
//
// It is sent only where a server of the target's cluster has just answered on that
// connection: an address that has moved meanwhile would have another cluster changed, and
// its word taken for ours.
func (e *EtcdClient) write(ctx context.Context, via Target, do func(context.Context, *grpc.ClientConn) error) error {
	ep, err := e.writeEndpoint(ctx, via)
	if err != nil {
		return &WriteError{Err: err}
	}
	sent := false
	err = e.call(clientv3.WithRequireLeader(ctx), ep, func(ctx context.Context, conn *grpc.ClientConn) error {
		if err := e.among(ctx, ep, conn, via); err != nil {
			return err
		}
		sent = true
		return do(ctx, conn)
	})
	if err != nil && !sent {
		return &WriteError{Err: err}
	}
	return err
}

// writeEndpoint returns a connected endpoint of the target. It skips learners among the caller's
// endpoints, because they refuse writes and clientv3 would retry on the same connection.
func (e *EtcdClient) writeEndpoint(ctx context.Context, via Target) (string, error) {
	eps := e.endpoints(via)
	for {
		ep, _, err := e.up(ctx, via, eps)
		if err != nil || !via.Own() || len(eps) == 1 || !e.isLearner(ctx, ep) {
			return ep, err
		}
		eps = slices.DeleteFunc(eps, func(other string) bool { return other == ep })
	}
}

func (e *EtcdClient) isLearner(ctx context.Context, ep string) bool {
	ctx, cancel := context.WithTimeout(ctx, e.cfg.EndpointTimeout)
	defer cancel()
	st, err := e.statusFrom(ctx, ep)
	return err == nil && st.Learner
}

// among asks whether the server on a connection is one of the target's cluster. Which
// member of it answers is all the same for a write.
func (e *EtcdClient) among(ctx context.Context, ep string, conn *grpc.ClientConn, via Target) error {
	if via.ClusterID == 0 {
		return nil
	}
	st, err := e.statusOn(ctx, ep, conn)
	if err == nil && st.ClusterID != via.ClusterID {
		err = &WrongServerError{Want: via.ID, Got: st.ID, Cluster: via.ClusterID, GotOne: st.ClusterID, URL: reason.Shown(ep)}
	}
	return err
}

// up is an endpoint of the target that there is a connection to, and whether there
// was one before. One where the target itself has answered goes first: another may lead to
// a balancer before all members, and only the leader hands leadership on.
func (e *EtcdClient) up(ctx context.Context, via Target, eps []string) (ep string, before bool, err error) {
	if len(eps) == 0 {
		return "", false, reason.Within(reason.ErrUnreachable, fmt.Errorf("%s has no known client URL", via.Member))
	}
	for _, one := range eps {
		switch by, is := e.conns.isUp(one); {
		case is && by == via.ID:
			return one, true, nil
		case is && !before:
			ep, before = one, true
		}
	}
	if before {
		return ep, true, nil
	}
	ep, err = first(ctx, eps, func(ctx context.Context, ep string) (string, error) { return ep, e.connected(ctx, ep) })
	return ep, false, err
}

// isUp reports whether a call to this endpoint could be sent at once, and who was there.
func (c *conns) isUp(ep string) (by ID, up bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	l, ok := c.open[ep]
	if !ok {
		return 0, false
	}
	select {
	case <-l.ready:
		return l.by, l.err == nil && l.conn.GetState() == connectivity.Ready
	default:
		return 0, false
	}
}

// connected waits until there is a connection, or there is none to be had.
func (e *EtcdClient) connected(ctx context.Context, ep string) error {
	ctx, cancel := context.WithTimeout(ctx, e.cfg.EndpointTimeout)
	defer cancel()
	return e.call(ctx, ep, func(ctx context.Context, conn *grpc.ClientConn) error {
		conn.Connect()
		for {
			state := conn.GetState()
			switch state {
			case connectivity.Ready:
				return nil
			case connectivity.TransientFailure, connectivity.Shutdown:
				// Any call now fails at once, with the reason.
				_, err := pb.NewMaintenanceClient(conn).Status(ctx, &pb.StatusRequest{})
				return err
			}
			if !conn.WaitForStateChange(ctx, state) {
				return ctx.Err()
			}
		}
	})
}

// first asks everybody at once and returns the first success, or all the errors,
// each with whom it came from.
func first[E, T any](ctx context.Context, all []E, ask func(context.Context, E) (T, error)) (T, error) {
	var zero T
	named := func(ctx context.Context, e E) (T, error) {
		v, err := ask(ctx, e)
		if err != nil {
			err = fmt.Errorf("%v: %w", e, err)
		}
		return v, err
	}
	switch len(all) {
	case 0:
		return zero, reason.Within(reason.ErrUnreachable, errors.New("the server has no known URL"))
	case 1:
		return named(ctx, all[0])
	}
	return race(ctx, all, named)
}

// race ends with the first success, or once each has failed. Until then whoever has failed
// for the moment is asked again: a server that was not up yet would else wait until another
// of its URLs, where packets are dropped, is given up.
func race[E, T any](ctx context.Context, all []E, ask func(context.Context, E) (T, error)) (T, error) {
	type result struct {
		of  int
		v   T
		err error
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan result, len(all)) // no one is asked twice at a time
	try := func(i int) {
		v, err := ask(ctx, all[i])
		results <- result{i, v, err}
	}
	for i := range all {
		go try(i)
	}
	pauses := pace.NewProportional(10*time.Millisecond, time.Second)
	errs := make([]error, len(all))
	for silent := len(all); silent > 0; {
		r := <-results
		switch {
		case r.err == nil:
			return r.v, nil
		case errs[r.of] == nil:
			silent--
		case ctx.Err() != nil:
			continue // cut off: what it came to before tells more
		}
		errs[r.of] = r.err
		if passing(r.err) {
			d := pauses.NextBackOff()
			go func() {
				if pause(ctx, d) {
					try(r.of)
				}
			}()
		}
	}
	var zero T
	return zero, classify.Each(errs...)
}

// passing reports whether a failure may be over in a moment: there was no connection, it was
// lost, or the server cannot read yet. Any other answer stands, and costs its server no second.
func passing(err error) bool {
	lost := errors.As(err, new(*url.Error)) || classify.Refused(err) // by HTTP, by gRPC
	return (lost || errors.As(err, new(*Unready))) && classify.Of(err) != classify.Fatal
}

// itself asks at all of a member's URLs at once. One of them may lead to another member, as
// a balancer before them all does: that one's answer counts only where the member itself
// gives none.
func itself[T any](ctx context.Context, at Target, urls []string, by func(T) ID, ask func(context.Context, string) (T, error)) (T, error) {
	v, err := first(ctx, urls, func(ctx context.Context, url string) (T, error) {
		v, err := ask(ctx, url)
		if err == nil && !at.Own() && by(v) != at.ID {
			err = &anothers[T]{v}
		}
		return v, err
	})
	var other *anothers[T]
	if errors.As(err, &other) {
		return other.answer, nil
	}
	return v, err
}

// anothers carries another member's answer past the URLs that are still asked.
type anothers[T any] struct{ answer T }

func (*anothers[T]) Error() string { return "another member responded" }
