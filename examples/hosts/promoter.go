package hosts

import (
	"context"
	"log/slog"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// A Server is a program with etcd inside, as k3s is: it must go on while its member catches
// up, and those that vote already give the others their votes.
//
// Choose it where joiners cannot wait, or die before they are done, and long-lived programs
// run beside the voters.
type Server struct {
	Etcd    cluster.Client
	Name    string
	PeerURL string
	Host    member.Config
}

// Start has the member's server started, and returns while it is a learner still. It is
// called at each start of the program: what is there already is not added again.
func (s Server) Start(ctx context.Context) error {
	j, err := learner.NewJoiner(s.Etcd, s.Name, s.Host)
	if err != nil {
		return err
	}
	start, err := j.Add(ctx, s.PeerURL)
	if err != nil {
		return err
	}
	return s.Host.CallStart(ctx, start)
}

// Tend gives every learner its vote when it is ready, until ctx ends. It may run on all
// servers at once. A learner that has not run within a quarter of an hour goes.
func (s Server) Tend(ctx context.Context, tell func(member.Event)) error {
	p, err := learner.NewPromoter(s.Etcd, 0, member.Config{Logger: slog.Default(), Slot: member.EvictStalled, Observe: tell})
	if err != nil {
		return err
	}
	return p.Run(ctx)
}
