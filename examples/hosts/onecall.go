package hosts

import (
	"context"
	"log/slog"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// A Manager brings machines into the cluster from elsewhere, as etcd-manager does: it asks
// an agent on each for what is to be done there.
//
// Choose one call where your program may wait and can reach the new machine. All else here
// is for those that cannot.
type Manager struct {
	Etcd   cluster.Client
	Backup func(context.Context) error // before the membership changes
}

// An Agent does on its machine what a manager asks for. Each call may come again.
type Agent interface {
	Start(context.Context, member.StartSpec) error
	Stop(context.Context) error
	Exited(context.Context) *cluster.ExitError
	member.DataDir
}

// A MemberStopper is an Agent that stops its server only if that runs as the given member.
// Implement it: a delayed request then cannot stop the machine's next member.
type MemberStopper interface {
	StopMember(context.Context, member.StartSpec) error
}

// Add returns when the machine's member votes and serves. After an error what was begun is
// undone, on the machine too, or the error says what is left.
func (m Manager) Add(ctx context.Context, name, peerURL string, agent Agent) (member.Result, error) {
	backup := func(ctx context.Context, _ cluster.Member) error { return m.Backup(ctx) }
	config := member.Config{
		Logger: slog.Default(),
		Start:  agent.Start, Stop: agent.Stop, Exited: agent.Exited, DataDir: agent,
		MayAdd: backup, MayRemove: backup,
		OnFailure: member.Undo,          // nobody comes back to a machine that failed
		SameName:  member.ReplaceIfDead, // a new machine may have a dead one's name
	}
	if stopper, ok := agent.(MemberStopper); ok {
		config.StopMember = stopper.StopMember
	}
	j, err := learner.NewJoiner(m.Etcd, name, config)
	if err != nil {
		return member.Result{}, err
	}
	return j.Join(ctx, peerURL)
}
