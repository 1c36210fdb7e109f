package member

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/ask"
	"github.com/etcdjoin/etcdjoin/internal/carry"
	"github.com/etcdjoin/etcdjoin/internal/classify"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/openport"
	"github.com/etcdjoin/etcdjoin/internal/pace"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/internal/sockets"
)

// The following code makes the requests that keep a new voter from stopping the cluster's writes. They run beside other
// requests, so that they delay no healthy join.

// prepareBesideVoters is preparer.run. Before the add of a voter, it also checks the voters that the larger quorum needs.
func (op *operation) prepareBesideVoters(ctx context.Context, d *decision, retry bool) (ready bool, w *wait, err error) {
	if d.act.Do != DoAddVoter {
		return op.prepare.run(ctx, d.facts, d.act, retry)
	}
	var behind []cluster.Seen
	var wg sync.WaitGroup
	wg.Go(func() { behind = op.ask.BehindForAdd(ctx, d.facts.Snapshot) })
	ready, w, err = op.prepare.run(ctx, d.facts, d.act, retry)
	wg.Wait()
	last := decide.ConfirmVoterAdd(d.facts, d.act, behind)
	if !ready || last.Do != DoWait || ctx.Err() != nil { // send reports a cancellation
		return ready, w, err
	}
	op.write.last = attempt{d.act, unaccepted} // the next attempt repeats no event
	op.wait.decided.Rules = last.Rules
	return false, op.wait.because(last.Member, last.Why, afterError), nil
}

// servesWithQuota returns an error unless the joined voter serves clients. It also completes c.Progress.Quota.
func (r *reader) servesWithQuota(ctx context.Context, c *decide.Case, own cluster.Seen) error {
	r.report.warn(decide.VoterQuotaWarning(*c, own))
	c.Progress.Quota = cmp.Or(c.Progress.Quota, r.server.Quota())
	var wg sync.WaitGroup
	defer wg.Wait()
	if decide.NeedsVoterQuota(*c, own) {
		wg.Go(func() {
			// Without metrics, the status still shows a NOSPACE alarm.
			_ = r.ask.Persist(ctx, ask.MetricsPortOf(own.Target), func(ctx context.Context) error {
				metrics, err := r.ask.Metrics(ctx, own.Target)
				c.Progress.Quota = metrics.Quota
				return err
			})
		})
	}
	return r.ask.Serves(ctx, c.Snapshot, own, r.readLimit())
}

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

// A portState says how far a request of this host gets on a peer port. A larger value is better.
type portState int

const (
	portUntested  portState = iota
	portClosed              // it refuses connections, or does not respond in time
	portUntrusted           // this host rejects the server's certificate
	portOpen                // even if it rejects this host, because a correct setting can admit only the peers
)

func portStateOf(err error) portState {
	switch {
	case classify.Unreachable(err):
		return portClosed
	case classify.TLSRefused(err) && !classify.ClientCertRejected(err):
		return portUntrusted
	}
	return portOpen
}

// peerPort holds what an operation knows about the peer port of this host's voter.
type peerPort struct {
	old       portState // its state before the stop of a Restart
	lost      error     // why it is worse for this host since that restart; nil if it is not
	watchedAt time.Time // the first check after that restart; zero before it
	undialled bool      // the last conclusive check has found that no other voter can connect to it
}

// dropShowsWithin is how long the voters can count a member as connected although its port hangs or drops packets.
const dropShowsWithin = 15 * time.Second

// undialled reports whether no other voter can connect to this host's serving voter. Their metrics decide, because they
// may have other certificates, names or routes than this program. A failed check keeps the earlier result.
func (op *operation) undialled(ctx context.Context, c decide.Case) bool {
	own, _ := c.Own()
	if op.goal.Stepping() { // a short Step must keep the time to finish
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, pace.HalfTimeLeft(ctx))
		defer cancel()
	}
	leaderWasWatched := op.server.Of(own.ID)
	switch {
	case op.goal.Restarts:
		op.watchRestartedPort(ctx, c.Snapshot, own)
	case op.peerPort.undialled || !leaderWasWatched || c.LeaderDial == cluster.WayBroken: // an ordinary join needs no request
		op.checkDialled(ctx, c.Snapshot, own.Member)
	}
	return op.peerPort.undialled
}

func (op *operation) checkDialled(ctx context.Context, s cluster.Snapshot, m cluster.Member) {
	if undialled, known := op.ask.Undialled(ctx, s, m, op.peerPort.lost != nil); known {
		op.peerPort.undialled = undialled
	}
}

// watchRestartedPort checks the voters' connections to the new server. If this host has signs of a fault, it repeats
// that check until the metrics can show it.
func (op *operation) watchRestartedPort(ctx context.Context, s cluster.Snapshot, own cluster.Seen) {
	port := &op.peerPort
	port.watchedAt = cmp.Or(port.watchedAt, time.Now())
	port.lost = op.lostOwnPort(ctx, own)
	if len(decide.OthersInContact(s, own.Member)) == 0 {
		return
	}
	suspicious := port.lost != nil || op.ask.PeerPortUse(ctx, s, own.Member, true) == sockets.Undialled
	for pace.Sleep(ctx, redialFailsWithin) {
		op.checkDialled(ctx, s, own.Member)
		if port.undialled || !suspicious || time.Since(port.watchedAt) >= dropShowsWithin {
			break
		}
	}
	if ctx.Err() != nil && !port.undialled {
		op.report.warn("cannot check that the other voters can connect to the restarted one, because the call has ended too early")
	}
}

// lostOwnPort returns the error of a request to the own peer port if the restart has made it worse; otherwise nil.
func (op *operation) lostOwnPort(ctx context.Context, own cluster.Seen) error {
	if op.peerPort.old <= portClosed {
		return nil
	}
	// Restart can succeed even if ctx ends now, so the request must finish. EndpointTimeout limits it.
	err := op.ask.DialPeerPort(context.WithoutCancel(ctx), own)
	if portStateOf(err) >= op.peerPort.old {
		return nil
	}
	return err
}

// warnOfOwnPeerPort warns at the end of a Restart that has made the peer port worse only for this host.
func (op *operation) warnOfOwnPeerPort(c *decide.Case) {
	if op.peerPort.lost == nil {
		return
	}
	if c.LeaderDial == cluster.WayProven { // the leader keeps reporting its round trips to the old server
		c.LeaderDial = cluster.WayUnproven
	}
	op.report.warnOf(reason.Advise(fmt.Errorf("since the restart, this host cannot connect to its own peer port: %w", op.peerPort.lost),
		"test that port from another voter's host before the next restart; "+decide.FailedRolloutHint))
}
