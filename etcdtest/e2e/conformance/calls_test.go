package conformance_test

import (
	"context"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// calls maps names to requests for one target.
type calls map[string]func(context.Context) error

// requests returns all read and write requests for t.
func (s *fixture) requests(t cluster.Target, about cluster.Member) calls {
	all := s.changes(t, about)
	all["list"] = func(ctx context.Context) error { _, err := s.List(ctx, t); return err }
	all["list at"] = func(ctx context.Context) error { _, err := s.ListAt(ctx, t); return err }
	all["status"] = func(ctx context.Context) error { _, err := s.Status(ctx, t); return err }
	all["read"] = func(ctx context.Context) error { _, err := s.Read(ctx, t); return err }
	all["peer members"] = func(ctx context.Context) error { _, err := s.PeerMembers(ctx, t); return err }
	all["metrics"] = func(ctx context.Context) error { _, err := s.Metrics(ctx, t); return err }
	return all
}

// changes returns the requests that need a leader. The parameter about is the member to change.
func (s *fixture) changes(t cluster.Target, about cluster.Member) calls {
	return calls{
		"add learner": func(ctx context.Context) error { _, err := s.Add(ctx, t, about.PeerURLs, true); return err },
		"add voter":   func(ctx context.Context) error { _, err := s.Add(ctx, t, about.PeerURLs, false); return err },
		"promote":     func(ctx context.Context) error { return s.Promote(ctx, t, about.ID) },
		"remove":      func(ctx context.Context) error { return s.Remove(ctx, t, about.ID) },
		"update":      func(ctx context.Context) error { return s.Update(ctx, t, about.ID, about.PeerURLs) },
		"move leader": func(ctx context.Context) error { return s.MoveLeader(ctx, t, about.ID) },
		"may change":  func(ctx context.Context) error { return s.MayChange(ctx, t) },
		"barrier":     func(ctx context.Context) error { return s.barrier(ctx, t) },
	}
}

func (c calls) only(names ...string) calls {
	some := calls{}
	for _, name := range names {
		some[name] = c[name]
	}
	return some
}

// runAll makes all calls at once, and returns their errors.
func (c calls) runAll(ctx context.Context) map[string]error {
	type result struct {
		name string
		err  error
	}
	results := make(chan result)
	for name, call := range c {
		go func() { results <- result{name, call(ctx)} }()
	}
	errs := map[string]error{}
	for range c {
		r := <-results
		errs[r.name] = r.err
	}
	return errs
}
