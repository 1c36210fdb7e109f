package hosts

import (
	"context"
	"log/slog"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// A Manager adds remote machines to the cluster, as etcd-manager does. An agent on each machine
// performs the local steps.
//
// Choose it if your program can block and can reach the new machine. Otherwise see the other files
// of this package.
type Manager struct {
	Etcd   cluster.Client
	Backup func(context.Context) error // called before each membership change
}

// An Agent executes a Manager's requests on its machine. Each call must be safe to repeat.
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

// Add returns when the machine's member is a voter and serves clients. After an error, it undoes
// its changes in the cluster and on the machine. The error reports anything that remains.
func (m Manager) Add(ctx context.Context, name, peerURL string, agent Agent) (member.Result, error) {
	backup := func(ctx context.Context, _ cluster.Member) error { return m.Backup(ctx) }
	config := member.Config{
		Logger: slog.Default(),
		Start:  agent.Start, Stop: agent.Stop, Exited: agent.Exited, DataDir: agent,
		MayAdd: backup, MayRemove: backup,
		OnFailure: member.Undo,          // the manager does not retry a failed machine
		SameName:  member.ReplaceIfDead, // a new machine may reuse a dead member's name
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
