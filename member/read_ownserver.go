package member

import (
	"cmp"
	"context"
	"errors"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/ask"
	"github.com/etcdjoin/etcdjoin/internal/carry"
	"github.com/etcdjoin/etcdjoin/internal/classify"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/hook"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// readCluster reads the cluster. If no endpoint has responded so far, it falls back to the voters that
// this host's server lists.
func (r *reader) readCluster(ctx context.Context, fresh bool) (cluster.Snapshot, error) {
	s, err := r.looker.Look(ctx, fresh)
	if !errors.Is(err, reason.ErrUnreachable) || r.hasReadCluster() {
		return s, err
	}
	known, ownErr := r.clusterOfOwnServer(ctx)
	switch {
	case ownErr != nil && errors.Is(classify.Reason(ownErr), reason.ErrDenied):
		return s, ownErr // the endpoints would refuse this user too
	case ownErr != nil:
		return s, r.adviseOnPowerCut(err)
	}
	r.looker.Last = known // the next read requests the member list from these voters
	return r.looker.Look(ctx, fresh)
}

var errNoOwnServer = errors.New("no server of the cluster runs on this host's data")

// clusterOfOwnServer returns the voters that the server on this host's data lists, if they have a quorum.
// It ignores a server that has founded its cluster and stayed alone, because a package may have started it.
func (r *reader) clusterOfOwnServer(ctx context.Context) (known cluster.Snapshot, err error) {
	data, err := inspect(ctx, r.dataDir)
	if err != nil || data.Kind != cluster.DataMember { // offlineFacts reports the error
		return known, errNoOwnServer
	}
	ctx, cancel := context.WithTimeout(ctx, r.ask.Reach.EndpointTimeout)
	defer cancel()
	own, _ := ask.Find(cluster.List{Members: data.Members}, data.MemberID)
	if len(r.goal.PeerURLs) > 0 { // Leave knows only the ID
		own = cluster.Member{ID: data.MemberID, PeerURLs: r.goal.PeerURLs}
	}
	list, err := r.ask.Client.PeerMembers(ctx, cluster.Target{Member: own, ClusterID: data.ClusterID})
	want := cmp.Or(r.ask.Reach.ClusterID, r.looker.ClusterID, data.ClusterID)
	if err != nil || list.ClusterID != want {
		return known, errNoOwnServer
	}
	aloneSinceFounding := len(list.Members) < 2 && !r.wasRestored(ctx, data) && !r.hadOtherMembers(ctx, data)
	if aloneSinceFounding {
		return known, errNoOwnServer
	}
	var voters []cluster.Target
	for _, m := range list.Members {
		if m.Started() && !m.Learner {
			t := r.looker.Target(m)
			t.ClusterID = data.ClusterID
			voters = append(voters, t)
			seen := cluster.Seen{Member: m, Target: t, Liveness: cluster.Alive, Status: cluster.Status{ID: m.ID}}
			known.Members = append(known.Members, seen)
		}
	}
	_, err = r.ask.Client.List(ctx, voters...) // succeeds only with a quorum
	return known, err
}

// runsWithQuorum reports whether the member in this host's data runs, and the cluster has a quorum. It needs no token.
func (r *reader) runsWithQuorum(ctx context.Context, c decide.Case) bool {
	history, _ := dataHistory(ctx, r.config.DataDir, c.Data) // unreadable data shows no lock
	if history.Locked && classify.WrongPassword(c.ReadErr) { // etcd checks a password only with a quorum
		return true
	}
	own := cluster.Target{ClusterID: c.Data.ClusterID, MetricsURL: r.config.MetricsURL}
	own.ID, own.PeerURLs = c.Data.MemberID, c.PeerURLs
	if r.ask.ServesRead(ctx, own) {
		return true
	}
	own.PeerURLs = nil // the peer port may reject this host too
	return own.MetricsURL != "" && r.ask.ServesRead(ctx, own)
}

// hadOtherMembers reports whether this host's data has ever recorded another member.
func (r *reader) hadOtherMembers(ctx context.Context, data cluster.DataInfo) bool {
	history, err := dataHistory(ctx, r.dataDir, data)
	return err == nil && len(history.Members) > 1
}

// firstSnapshotIndex is the lowest default of --snapshot-count in any etcd release.
const firstSnapshotIndex = 10000

// wasRestored reports whether "snapshot restore" has written this host's data. That command writes a raft
// snapshot at the start of a new log, long before a server would write its first one.
func (r *reader) wasRestored(ctx context.Context, data cluster.DataInfo) bool {
	dir, can := carry.DataDirAs[IndexedDataDir](r.dataDir, data)
	if !can || !data.Snapshot {
		return false
	}
	index, err := hook.Call(ctx, dir.AppliedIndex)
	return err == nil && index > 0 && index < firstSnapshotIndex
}
