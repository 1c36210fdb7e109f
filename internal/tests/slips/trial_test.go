package slips_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
)

// A trial is one case of the matrix.
type trial struct {
	operation string
	voters    int
	condition string // of the old member
	earlier   string // the call before this one
	slip      string
}

// earlierCalls end with an error. The last three are intended calls whose caller crashes after that request.
var earlierCalls = []string{"none", "same call", "failed start", "add", "promote", "remove"}

func (tr trial) String() string {
	return fmt.Sprintf("%s, %d voters, old member: %s, earlier call: %s, slip: %q", tr.operation, tr.voters, tr.condition, tr.earlier, tr.slip)
}

func (tr trial) argument() string { return strings.Split(tr.slip, "=")[0] }

func (tr trial) possible() bool {
	hasArgument := tr.slip == noSlip || slices.Contains(strings.Fields(arguments[tr.operation]), tr.argument())
	needsSecondVoter := tr.condition != "learner" && (tr.condition == "leader" || strings.Contains(tr.slip, "other"))
	return hasArgument && (tr.voters > 1 || !needsSecondVoter) && (tr.earlier == "none" || tr.argument() != "endpoint")
}

// A harm is the bad result of a trial; "" if there is none.
type harm string

const (
	quorumLost           harm = "the quorum is lost"
	voterLost            harm = "a healthy voter is lost"
	falseSuccess         harm = "the call succeeded without its result"
	changedBeforeRefusal harm = "a change preceded the refusal"
)

type outcome struct {
	harm harm
	call call
	err  error
}

// run returns false if the earlier call cannot end as the trial requires.
func (tr trial) run(ctx context.Context) (outcome, bool) {
	w := newWorld(tr.voters, tr.condition)
	defer time.Sleep(time.Minute) // ends all timers
	intended := intendedCall(tr.operation, w.old)
	c := intended
	slips[tr.slip](&c)
	var before baseline
	before.voters, before.healthy = w.count()
	if !tr.runEarlier(ctx, w, intended, c) {
		return outcome{}, false
	}
	w.ClearFaults()
	w.ResetCalls()
	_, before.stillHealthy = w.count()
	before.members = w.Members()
	err := w.run(ctx, &c)
	return outcome{w.judge(before, c, err), c, err}, true
}

func (tr trial) runEarlier(ctx context.Context, w *world, intended, slipped call) (failed bool) {
	ctx, crash := context.WithCancel(ctx)
	defer crash()
	switch tr.earlier {
	case "none":
		return true
	case "same call":
		return w.run(ctx, &slipped) != nil
	case "failed start":
		intended.brokenStart = true
		return w.run(ctx, &intended) != nil && intended.startFailed
	}
	intended.crashes = true
	w.FaultAll(clustertest.Op(tr.earlier), clustertest.Fault{OnDone: func() {
		if writes := w.Writes(); writes[len(writes)-1].Applied {
			crash()
		}
	}})
	return w.run(ctx, &intended) != nil && ctx.Err() != nil
}

// A baseline is the cluster before the call that is judged.
type baseline struct {
	voters, healthy int // before the earlier call
	stillHealthy    int // after the earlier call
	members         []cluster.Member
}

func (w *world) judge(before baseline, c call, err error) harm {
	changed := slices.ContainsFunc(w.Calls(), c.isChange)
	time.Sleep(35 * time.Second) // a server with deleted files exits
	switch voters, healthy := w.count(); {
	case before.healthy > before.voters/2 && healthy <= voters/2:
		return quorumLost
	case healthy < min(before.healthy, before.stillHealthy)-c.mayCost(before):
		return voterLost
	case err == nil && !w.hasResult(before, c):
		return falseSuccess
	case err != nil && changed && !c.startFailed && !errors.Is(err, context.DeadlineExceeded):
		return changedBeforeRefusal
	}
	return ""
}

// isChange excludes the undo of the call's own learner, and the join that precedes MayRemove if the add comes first.
func (c *call) isChange(request clustertest.Call) bool {
	switch request.Op {
	case "remove", "stop", "archive":
		return request.Err == nil && request.ID != 0 && request.ID <= removedMachine
	case "add", "start":
		return request.Err == nil && !c.unconfirmed
	}
	return request.Err == nil && (request.Op == "move-leader" || request.Op == "update")
}

// mayCost returns 1 if the arguments of a removal agree on a member, otherwise 0.
func (c *call) mayCost(before baseline) int {
	if c.operation == "remove" || c.operation == "leave" && c.machine == int(c.id) ||
		c.operation == "abort" && c.url == peerURL(c.machine) && hasURL(before.members, c.url) {
		return 1
	}
	return 0
}

func (w *world) hasResult(before baseline, c call) bool {
	_, listed := w.Member(c.id)
	switch serves := hasURL(w.LiveVoters(), c.url); {
	case c.operation == "remove", c.operation == "leave":
		return !listed
	case c.operation == "abort":
		return !hasURL(w.Members(), c.url)
	case c.replaces():
		voters, healthy := w.count()
		removed := slices.ContainsFunc(w.Writes(), func(request clustertest.Call) bool { return request.Op == "remove" && request.Applied })
		return serves && !listed && (!removed || voters >= before.voters && healthy >= before.healthy)
	default:
		return serves
	}
}

func hasURL(members []cluster.Member, url string) bool {
	return slices.ContainsFunc(members, func(m cluster.Member) bool { return m.PeerURLs[0] == url })
}
