package member

import (
	"context"
	"fmt"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/version"
)

// StartSpec is everything a start hook needs to start an etcd server as one
// member of a running cluster. The initial cluster state is always "existing".
type StartSpec struct {
	Name      string     `json:"name"`     // etcd's --name
	MemberID  cluster.ID `json:"memberID"` // the entry this process will be; an idempotent start is keyed by it
	ClusterID cluster.ID `json:"clusterID"`
	// Restart says that the data directory holds this very member: etcd reads no
	// initial cluster then.
	Restart bool `json:"restart,omitempty"`
	// PeerURLs are the strings of the list: etcd wants its
	// --initial-advertise-peer-urls equal to them, and an adopted entry may be spelled
	// otherwise than the caller does.
	PeerURLs []string `json:"peerURLs"`
	// InitialCluster is the value of --initial-cluster: every member with all
	// its peer URLs, rebuilt from the live list right before this start. Empty where
	// only our own intact data is known, because nobody answered.
	InitialCluster string `json:"initialCluster"`
	// Members are the same as values, each by its name there: that of one that has not
	// published itself yet is made up.
	Members []cluster.Member `json:"members,omitempty"`
	// ServerVersion is the lowest version among the servers that answered.
	ServerVersion version.Version `json:"serverVersion,omitzero"`
	// DBSize is what the leader's database holds, in bytes; 0: not known, or the cluster is
	// full by itself. A member whose --quota-backend-bytes is less would raise the NOSPACE
	// alarm, and nobody could write.
	DBSize int64 `json:"dbSize,omitempty"`
}

// DataDir looks into the joiner's data directory and moves it aside. Archive
// must never delete: the data may be the last copy of something.
type DataDir interface {
	Inspect(context.Context) (cluster.DataInfo, error)
	Archive(context.Context) error
}

// IndexedDataDir is a [DataDir] that reports how new its data is, as manifest.DataDir does.
// Without this method, data that is newer than the cluster's is archived like any other;
// see Config.ArchiveNewerData.
type IndexedDataDir interface {
	DataDir
	// AppliedIndex returns the raft index that the data has applied, or 0 if it is unknown.
	AppliedIndex(context.Context) (uint64, error)
}

// SnapshotDataDir is a [DataDir] that reports the progress of a snapshot transfer, as
// manifest.DataDir does. etcd's metrics count a snapshot only once it is complete.
type SnapshotDataDir interface {
	DataDir
	// SnapshotBytes returns how much of an incoming snapshot has arrived, or 0 if there is none.
	SnapshotBytes(context.Context) (int64, error)
}

type stopTargetKey struct{}

// StopTarget returns the member that a stop hook was called for, given the hook's context.
// It is the argument of [Config.StopMember], for hooks with the signature of [Config.Stop].
// ok is false if the program called the hook itself.
func StopTarget(ctx context.Context) (spec StartSpec, ok bool) {
	spec, ok = ctx.Value(stopTargetKey{}).(StartSpec)
	return spec, ok
}

// hookFailed wraps the error of a hook. The reason is [ErrHook] unless err has its own.
func hookFailed(err error, what string, args ...any) error {
	return reason.Within(reason.ErrHook, fmt.Errorf("%s: %w", fmt.Sprintf(what, args...), err))
}
