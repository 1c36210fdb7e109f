package member

import (
	"context"
	"sync"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
)

// original reads the signs that another server runs on a copy of this host's data.
func (r *reader) original(ctx context.Context, c decide.Case) *decide.Original {
	var o decide.Original
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { o.Endpoints = r.ask.UndecidedEndpoints(ctx, c.PeerURLs) })

	var list cluster.List
	o.Port, list = r.ask.FormerPort(ctx, cluster.Target{Member: decide.FormerMember(c), ClusterID: c.Data.ClusterID})
	if o.Port != decide.MemberResponds {
		return &o
	}
	o.Listed = list.Members
	o.History, _ = dataHistory(ctx, r.config.DataDir, c.Data) // an unknown history only prevents the refusal
	if !o.History.Locked {
		// This includes the member itself, because this host's server may have responded and then released the lock.
		o.Running = r.ask.RunningOf(ctx, c.Data.ClusterID, o.Listed)
	}
	return &o
}
