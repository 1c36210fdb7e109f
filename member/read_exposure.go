package member

import (
	"context"
	"slices"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/carry"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/openport"
)

// exposureCheck is the state of the comparison between a new member's ports and those of the voters.
type exposureCheck struct {
	id      cluster.ID
	began   time.Time // when the member list first showed its client URLs
	settled bool      // etcd logs each rejected connection, so a closed port is tried only once
}

// needsExposure reports whether act must pass confirmClosed. A ready-made config has compared the settings before the start.
func (r *reader) needsExposure(c decide.Case, act decide.Act) bool {
	return r.config.HostFile == nil && decide.NeedsExposure(c, act)
}

// confirmClosed returns act, unless the new member admits clients that the voters keep out, or that may still turn out.
func (r *reader) confirmClosed(ctx context.Context, c decide.Case, act decide.Act) decide.Act {
	own, _ := c.Own()
	if r.exposure.id != own.ID || !own.Started() {
		r.exposure = exposureCheck{id: own.ID, began: time.Now()}
	}
	if r.exposure.settled {
		return act
	}
	voters := r.comparedVoters(c, act)
	voters.All = slices.DeleteFunc(voters.All, func(m cluster.Seen) bool { return m.ID == own.ID })
	exposure := r.ask.Exposure
	if c.Stepping() && act.Do == DoPromote { // a blocking call waits in its next passes
		exposure = r.ask.AwaitExposure
	}
	found := exposure(ctx, c, own, voters)
	r.exposure.settled = found.Settled
	return decide.ConfirmClosed(c, act, found, time.Since(r.exposure.began))
}

// comparedVoters returns the voters whose ports set the standard for the new member, including one that it replaces.
func (s *scope) comparedVoters(c decide.Case, act decide.Act) openport.Voters {
	voters := openport.Voters{All: c.Snapshot.Voters(), Leaving: act.Removal().ID}
	if _, listed := c.Snapshot.ByID(s.formerVoter.ID); s.formerVoter.ID != 0 && !listed {
		voters.All = append(voters.All, s.formerVoter)
		voters.Leaving = s.formerVoter.ID
	}
	return voters
}

// votersBesideRunning returns the voters with which a Join compares the ports of id, a member that responds; zero if
// there is nothing to compare. A new member has been compared before its start, and a Restart may force a change.
func (s *scope) votersBesideRunning(c decide.Case, id cluster.ID) openport.Voters {
	voters := c.Snapshot.Voters()
	if s.verb != VerbJoin || c.Entry.Newcomer || len(voters) < 2 || carry.Get(s.ask.Reach).InMemory {
		return openport.Voters{}
	}
	return openport.Voters{All: voters, Leaving: id}
}
