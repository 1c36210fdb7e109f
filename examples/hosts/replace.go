package hosts

import (
	"context"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// A Sidecar runs in the same pod as etcd, as in Gardener. etcd's container starts from a file on a
// shared volume.
//
// Choose Replace if a new member replaces an old one: after a machine is exchanged, a volume is
// lost, or a pod moves to another zone. With separate calls to join and remove, you would have to
// choose their order and track the progress across restarts.
type Sidecar struct {
	Etcd    cluster.Client
	Name    string
	PeerURL string
	Host    member.Config // manifest's Spec.ConfigFile, with a run function that notifies etcd's container
}

// Run is called at each start of the pod. old is the member to replace, taken from the pod's
// annotations. The annotation can stay: Run is safe to repeat after the replacement.
func (s Sidecar) Run(ctx context.Context, old cluster.ID) (member.Replacement, error) {
	s.Host.Rejoin = true // the volume may contain the old member's data
	j, err := learner.NewJoiner(s.Etcd, s.Name, s.Host)
	if err != nil {
		return member.Replacement{}, err
	}
	return j.Replace(ctx, old, s.PeerURL)
}
