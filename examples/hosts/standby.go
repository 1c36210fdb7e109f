package hosts

import (
	"context"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// A Standby is a machine that runs a learner with a full copy of the data. It does not affect the
// quorum. Taking over needs only a promotion, so it is fast for any database size.
//
// Choose it if a new member would take long to catch up: across regions, or with a large database.
// etcd allows one learner by default, so the standby blocks other joins. If a [learner.Promoter] runs, its
// MayPromote must refuse the standby; otherwise the standby is promoted immediately.
type Standby struct {
	Etcd    cluster.Client
	Name    string
	PeerURL string
	Host    member.Config
}

// Ready returns when the standby has the data. It is called at each start of the machine.
func (s Standby) Ready(ctx context.Context) (member.Result, error) {
	s.Host.ReturnAt = member.CaughtUp
	j, err := learner.NewJoiner(s.Etcd, s.Name, s.Host)
	if err != nil {
		return member.Result{}, err
	}
	return j.Join(ctx, s.PeerURL)
}

// TakeOver replaces the lost member by the standby, which becomes a voter.
func (s Standby) TakeOver(ctx context.Context, lost cluster.ID) (member.Replacement, error) {
	j, err := learner.NewJoiner(s.Etcd, s.Name, s.Host)
	if err != nil {
		return member.Replacement{}, err
	}
	return j.Replace(ctx, lost, s.PeerURL)
}
