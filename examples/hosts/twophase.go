package hosts

import (
	"context"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// TwoPhases is an installer whose phases are processes of their own, as kubeadm's are: each
// is called by hand or by a script, and again after it has failed.
//
// Choose it where whoever adds the member is gone before its server can run: a person goes
// through the phases, or an image is built now and booted later.
type TwoPhases struct {
	Etcd    cluster.Client
	Name    string
	PeerURL string
	Host    member.Config // manifest's Spec.StaticPod, for one
}

func (p TwoPhases) joiner() (*learner.LearnerJoiner, error) {
	return learner.NewJoiner(p.Etcd, p.Name, p.Host)
}

// DryRun says what the next phase would do, and why. It writes nothing.
func (p TwoPhases) DryRun(ctx context.Context) (member.Plan, error) {
	j, err := p.joiner()
	if err != nil {
		return member.Plan{}, err
	}
	return j.Plan(ctx, p.PeerURL)
}

// Prepare adds the member and writes what its server is started from.
func (p TwoPhases) Prepare(ctx context.Context) error {
	j, err := p.joiner()
	if err != nil {
		return err
	}
	start, err := j.Add(ctx, p.PeerURL)
	if err != nil {
		return err
	}
	return p.Host.CallStart(ctx, start)
}

// Finish gives the member its vote once it has the data, and returns when it serves.
func (p TwoPhases) Finish(ctx context.Context) (member.Result, error) {
	j, err := p.joiner()
	if err != nil {
		return member.Result{}, err
	}
	return j.Join(ctx, p.PeerURL)
}

// Reset takes the member out, however far it got, and then stops its server and moves its
// data aside.
func (p TwoPhases) Reset(ctx context.Context) error {
	p.Host.AlsoVoter = true
	j, err := p.joiner()
	if err != nil {
		return err
	}
	return j.Abort(ctx, p.PeerURL)
}
