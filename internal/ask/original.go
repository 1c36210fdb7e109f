package ask

import (
	"context"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/errtype"
	"github.com/etcdjoin/etcdjoin/internal/pace"
	"github.com/etcdjoin/etcdjoin/internal/probe"
)

// UndecidedEndpoints reads the client's endpoints, and returns the result of [Cluster.Undecided] for them.
func (a *Cluster) UndecidedEndpoints(ctx context.Context, own []string) string {
	ctx, cancel := context.WithTimeout(ctx, min(a.Reach.EndpointTimeout, pace.HalfTimeLeft(ctx)))
	defer cancel()
	reading, cancel := context.WithTimeout(ctx, pace.HalfTimeLeft(ctx))
	defer cancel()
	endpoints, _ := a.Client.Endpoints(reading) // a custom client may know no endpoints
	return a.Undecided(ctx, endpoints, own)
}

// FormerPort requests the member list at the former peer URLs of a moved member. A former address often drops
// all packets, so the request leaves most of the caller's time to the Start hook.
func (a *Cluster) FormerPort(ctx context.Context, former cluster.Target) (decide.FormerPort, cluster.List) {
	limit := a.Reach.EndpointTimeout
	if deadline, limited := ctx.Deadline(); limited {
		limit = min(limit, time.Until(deadline)/4)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	ctx, connected := probe.TraceConnection(ctx)
	list, err := a.Client.PeerMembers(ctx, former)
	switch {
	case err == nil:
		return decide.MemberResponds, list
	case connected() && !errtype.Has[*cluster.WrongServerError](err):
		return decide.OnlyAccepts, cluster.List{}
	}
	return decide.NoSignOfMember, cluster.List{}
}

// RunningOf returns the result of [Cluster.Running] for the members of a list.
func (a *Cluster) RunningOf(ctx context.Context, clusterID cluster.ID, members []cluster.Member) []cluster.Member {
	var listed []cluster.Seen
	for _, m := range members {
		listed = append(listed, cluster.Seen{Member: m, Target: cluster.Target{Member: m, ClusterID: clusterID}})
	}
	return a.Running(ctx, listed)
}
