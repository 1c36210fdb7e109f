package hosts

import (
	"context"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// Boot is called whenever the machine comes up, as Talos does, and returns when its member
// votes and serves: for the first time, after a reboot, with a new address or an empty disk,
// and after a power cut that nobody is up from.
//
// Choose it where a machine looks after itself, and nobody remembers what has become of it.
// The state must survive a reboot, for example in a statefile.File.
//
// Every machine calls Boot, including the first. Call manifest's Spec.FoundOn only once, when the
// operator creates the cluster, with this state as Pending and this client as Known. At boot, an
// empty disk does not show that the cluster is new: the disk may have been replaced.
func Boot(ctx context.Context, etcd cluster.Client, name, peerURL string, host member.Config, state member.State) (member.Result, error) {
	host.State = state
	host.OnFailure = member.Keep         // the next boot goes on from there
	host.Rejoin = true                   // its disk was wiped, or its member removed
	host.UpdateAddress = true            // it got another address
	host.SameName = member.ReplaceIfDead // it was renewed, and kept its name
	j, err := learner.NewJoiner(etcd, name, host)
	if err != nil {
		return member.Result{}, err
	}
	return j.Join(ctx, peerURL)
}
