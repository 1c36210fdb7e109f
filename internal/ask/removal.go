package ask

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
)

// Remaining finds out whether a quorum of the voters other than m has caught up, and then reads the
// member list. Raft indexes cannot show that, because they always differ while clients write.
func (a *Cluster) Remaining(ctx context.Context, s cluster.Snapshot, m cluster.Member) (r decide.Remaining) {
	voters := slices.DeleteFunc(s.VotersInContact(), func(v cluster.Seen) bool { return v.ID == m.ID })
	bounded, cancel := a.limit(ctx)
	defer cancel()
	var missing atomic.Int64
	missing.Store(int64(cluster.Foresee(s, cluster.ToRemove, m).QuorumAfter))
	var sources []cluster.Target
	for i, caughtUp := range all(voters, func(v cluster.Seen) bool {
		ok := a.caughtUp(bounded, s, v)
		if ok && missing.Add(-1) == 0 {
			cancel()
		}
		return ok
	}) {
		if v := voters[i]; !caughtUp && missing.Load() > 0 {
			r.Behind = append(r.Behind, v)
		} else if caughtUp && v.Way == cluster.ClientPort {
			sources = append(sources, v.Target)
		}
	}
	if via, _ := s.Via(); sources == nil {
		sources = append(sources, via)
	}
	if r.Behind == nil {
		ctx, cancel := a.limit(ctx)
		defer cancel()
		r.List, r.ListErr = a.Client.List(ctx, sources...)
	}
	return r
}

// caughtUp reports whether the voter serves a linearizable request.
func (a *Cluster) caughtUp(ctx context.Context, s cluster.Snapshot, v cluster.Seen) bool {
	switch v.Way {
	case cluster.HostsWord:
		return true // the Alive hook has reported such a read, and no hook may run under the lock
	case cluster.PeerPort:
		_, err := a.Client.Read(ctx, v.Target)
		return err == nil
	}
	list, err := a.Client.List(ctx, v.Target)
	if err == nil && list.By != v.ID && list.By != 0 { // a load balancer chose another server
		return !decide.Lags(s, v)
	}
	return err == nil
}

// InRaft reports whether the leader's raft configuration has a listed voter. It requests the voter's
// promotion, which etcd always refuses, with an error that shows the result.
func (a *Cluster) InRaft(ctx context.Context, s cluster.Snapshot, voter cluster.ID) (bool, error) {
	ctx, cancel := a.limit(ctx)
	defer cancel()
	via, _ := s.Via()
	switch err := a.Client.Promote(ctx, via, voter); {
	case errors.Is(err, rpctypes.ErrMemberNotFound):
		return false, nil
	case err == nil, errors.Is(err, rpctypes.ErrMemberNotLearner), errors.Is(err, rpctypes.ErrMemberLearnerNotReady), errors.Is(err, rpctypes.ErrMemberNotEnoughStarted):
		return true, nil
	default:
		return false, err
	}
}
