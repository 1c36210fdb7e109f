package member

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/hook"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

type stopTargetKey struct{}

// StopTarget returns the member that a stop hook was called for, given the hook's context.
// It is the argument of [Config.StopMember], for hooks with the signature of [Config.Stop].
// ok is false if the program called the hook itself.
func StopTarget(ctx context.Context) (spec StartSpec, ok bool) {
	spec, ok = ctx.Value(stopTargetKey{}).(StartSpec)
	return spec, ok
}

// withStopMember returns c with Stop calling StopMember, if that is set. The engine then
// needs to know only Stop.
func (c Config) withStopMember() Config {
	if stop := c.StopMember; stop != nil {
		c.Stop = func(ctx context.Context) error {
			spec, _ := StopTarget(ctx)
			return stop(ctx, spec)
		}
	}
	return c
}

// stopSpec describes the removed member to the stop hook.
func (r *run) stopSpec(id cluster.ID) StartSpec {
	if r.lastStart.MemberID == id {
		return r.lastStart
	}
	spec := StartSpec{Name: r.name, MemberID: id, ClusterID: r.looker.Last.ClusterID, PeerURLs: slices.Clone(r.urls)}
	if old := r.oldMember; old.ID == id && old.Started() {
		spec.Name, spec.PeerURLs = old.Name, slices.Clone(old.PeerURLs)
	}
	return spec
}

// stopServer calls the stop hook of host for a removed member. If another member has
// replaced it, the hook is skipped or cancelled, and kept explains that.
func (r *run) stopServer(ctx context.Context, host Config, id cluster.ID) (kept string, err error) {
	r.stops.Add(1) // before the check, so that this joiner starts no server between check and hook
	defer r.stops.Add(-1)
	held, listed := r.memberIn(ctx, host.DataDir), r.currentMembers(ctx)
	next, replaced := decide.ReplacedBy(listed.Members, id, held, r.urls)
	if !replaced {
		next, err = r.callStop(ctx, host, id, listed)
	}
	if next.ID == 0 {
		return "", err
	}
	kept = fmt.Sprintf("the server was not stopped, because %s has replaced member %s", next, id)
	r.emit(Event{Kind: Kept, Text: kept})
	return kept, nil
}

// callStop calls the stop hook. A plain Stop hook may stop any server, so it is cancelled as
// soon as a replacement is added to the list; if that interrupts it, callStop returns the new member.
func (r *run) callStop(ctx context.Context, host Config, id cluster.ID, before cluster.List) (cluster.Member, error) {
	stopping, cancel := context.WithCancelCause(context.WithValue(ctx, stopTargetKey{}, r.stopSpec(id)))
	defer cancel(nil)
	if host.StopMember != nil {
		return cluster.Member{}, hook.Do(stopping, host.Stop)
	}
	done := make(chan error, 1)
	go func() {
		done <- hook.Do(stopping, func(ctx context.Context) error {
			r.stops.Add(1) // a hook that ignores its context outlasts stopServer
			defer r.stops.Add(-1)
			return host.Stop(ctx)
		})
	}()
	for {
		select {
		case err := <-done:
			return cluster.Member{}, err
		case <-time.After(often):
		}
		next, replaced := decide.ReplacedBy(r.currentMembers(ctx).Members, id, 0, r.urls)
		if _, known := find(before, next.ID); replaced && !known {
			cancel(hook.ErrReplaced)
			if <-done == nil {
				return cluster.Member{}, nil
			}
			return next, nil
		}
	}
}

// memberIn returns the member of this cluster whose data is in dir, or 0 if that is unknown.
func (r *run) memberIn(ctx context.Context, dir DataDir) cluster.ID {
	if dir == nil {
		return 0
	}
	if data, err := hook.Call(ctx, dir.Inspect); err == nil && r.holds(data, data.MemberID) {
		return data.MemberID
	}
	return 0
}

// currentMembers reads the member list again, because hooks and observers can delay a stop
// for any time. If that fails it returns the last list: after Leave, the only endpoint may be
// the removed server.
func (r *run) currentMembers(ctx context.Context) cluster.List {
	last := r.looker.Last
	via, _ := last.Via()
	bounded, cancel := context.WithTimeout(ctx, r.reach.EndpointTimeout)
	defer cancel()
	list, err := r.client.List(bounded, via)
	if err != nil || list.ClusterID != last.ClusterID {
		list.Members = nil
		for _, m := range last.Members {
			list.Members = append(list.Members, m.Member)
		}
	}
	return list
}

// pendingStop returns an error while a plain Stop hook of this joiner is running, because
// that hook would stop a server that is started now.
func (r *run) pendingStop() error {
	if r.config.StopMember != nil || r.stops.Load() == 0 {
		return nil
	}
	running := reason.Within(reason.ErrHook, errors.New("the Stop hook of an earlier call is still running and could stop the new server"))
	return reason.Advise(running, "make Stop return when its context ends, or use Config.StopMember")
}
