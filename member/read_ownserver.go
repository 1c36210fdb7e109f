package member

import (
	"cmp"
	"context"
	"errors"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/ask"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// readCluster reads the cluster. If no endpoint has responded so far, it falls back to the voters that
// this host's server lists.
func (r *reader) readCluster(ctx context.Context, fresh bool) (cluster.Snapshot, error) {
	s, err := r.looker.Look(ctx, fresh)
	if !errors.Is(err, reason.ErrUnreachable) || !r.looker.Last.At.IsZero() {
		return s, err
	}
	known, found := r.clusterOfOwnServer(ctx)
	if !found {
		return s, r.adviseOnPowerCut(err)
	}
	r.looker.Last = known // the next read requests the member list from these voters
	return r.looker.Look(ctx, fresh)
}

// clusterOfOwnServer returns the voters that the server on this host's data lists, if they have a
// quorum. It ignores a server that has always been alone, because a package may have founded its cluster.
func (r *reader) clusterOfOwnServer(ctx context.Context) (known cluster.Snapshot, found bool) {
	data, err := inspect(ctx, r.dataDir)
	if err != nil || data.Kind != cluster.DataMember { // offlineFacts reports the error
		return known, false
	}
	ctx, cancel := context.WithTimeout(ctx, r.ask.Reach.EndpointTimeout)
	defer cancel()
	own, _ := ask.Find(cluster.List{Members: data.Members}, data.MemberID)
	if len(r.goal.PeerURLs) > 0 { // Leave knows only the ID
		own = cluster.Member{ID: data.MemberID, PeerURLs: r.goal.PeerURLs}
	}
	list, err := r.ask.Client.PeerMembers(ctx, cluster.Target{Member: own, ClusterID: data.ClusterID})
	if want := cmp.Or(r.ask.Reach.ClusterID, r.looker.Of, data.ClusterID); err != nil || list.ClusterID != want || len(list.Members) < 2 && !r.hadOtherMembers(ctx) {
		return known, false
	}
	var voters []cluster.Target
	for _, m := range list.Members {
		if m.Started() && !m.Learner {
			t := r.looker.Target(m)
			t.ClusterID = data.ClusterID
			voters = append(voters, t)
			known.Members = append(known.Members, cluster.Seen{Member: m, Target: t, Liveness: cluster.Alive, Status: cluster.Status{ID: m.ID}})
		}
	}
	_, err = r.ask.Client.List(ctx, voters...)
	return known, err == nil
}

// hadOtherMembers reports whether this host's data has ever recorded another member.
func (r *reader) hadOtherMembers(ctx context.Context) bool {
	history, err := dataHistory(ctx, r.dataDir)
	return err == nil && len(history.Members) > 1
}
