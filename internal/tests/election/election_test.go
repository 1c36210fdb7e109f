package election_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin"
	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/pace"
	"github.com/etcdjoin/etcdjoin/internal/tests/election"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

const newURL = "http://10.0.0.9:2380"

// With three voters, the failure blocks each promotion. With five, most calls succeed.
func TestEntryPointRightAfterVoterFailsEndsAsAfterOneMinute(t *testing.T) {
	for _, voters := range []int{3, 5} {
		var rows []election.Row
		for _, c := range calls {
			play := func(t *testing.T, f election.Failure) string { return c.play(t, voters, f) }
			rows = append(rows, election.Row{Name: c.name, Play: play, Always: c.always, Exceptions: c.exceptions[voters]})
		}
		t.Run(fmt.Sprint(voters, " voters"), func(t *testing.T) { election.Check(t, rows) })
	}
}

// A call is an entry point with its arguments.
type call struct {
	name       string
	always     bool // see election.Row
	learner    bool // a learner has caught up before the failure
	run        func(context.Context, *world) error
	exceptions map[int][]election.Exception // by the number of voters
}

var earlyAdd = map[int][]election.Exception{3: election.EarlyAdd}

var calls = []call{
	{name: "Look", always: true, run: func(ctx context.Context, w *world) error { return w.snapshot(cluster.Look(ctx, w.fake)) }},
	{name: "Await", run: func(ctx context.Context, w *world) error { return w.snapshot(cluster.Await(ctx, w.fake)) }},
	{name: "AwaitHealth", run: func(ctx context.Context, w *world) error { return w.snapshot(cluster.AwaitHealth(ctx, w.fake)) }},
	{name: "Plan", always: true, run: func(ctx context.Context, w *world) error { return w.plan(w.joiner().Plan(ctx, newURL)) }},
	{name: "Plan for a learner", learner: true, run: func(ctx context.Context, w *world) error { return w.plan(w.joiner().Plan(ctx, newURL)) }},
	{name: "PlanReplace", always: true, run: func(ctx context.Context, w *world) error {
		return w.plan(w.joiner().PlanReplace(ctx, w.Member, newURL))
	}},
	{name: "Join", exceptions: earlyAdd, run: func(ctx context.Context, w *world) error {
		return errOf(etcdjoin.Join(ctx, w.fake, "new", newURL, hooks(w.fake.Host(newURL))))
	}},
	{name: "Join of a learner", learner: true, run: func(ctx context.Context, w *world) error { return errOf(w.joiner().Join(ctx, newURL)) }},
	{name: "Join of a running voter", run: func(ctx context.Context, w *world) error { return w.joinAgain(ctx, election.Survivor) }},
	{name: "Join of the failed voter", run: func(ctx context.Context, w *world) error { return w.joinAgain(ctx, w.Member) }},
	{name: "Step", exceptions: earlyAdd, run: func(ctx context.Context, w *world) error {
		return steps(ctx, func(m member.Memory) (member.StepResult, error) { return w.joiner().Step(ctx, newURL, m) })
	}},
	{name: "Add", exceptions: earlyAdd, run: func(ctx context.Context, w *world) error {
		return errOf(learner.Add(ctx, w.fake, "new", newURL, member.Config{}))
	}},
	{name: "Replace", run: func(ctx context.Context, w *world) error { return errOf(w.joiner().Replace(ctx, w.Member, newURL)) }},
	{name: "VotingJoiner.Plan", run: func(ctx context.Context, w *world) error { return w.plan(w.votingJoiner().Plan(ctx, newURL)) }},
	{name: "VotingJoiner.Join", run: func(ctx context.Context, w *world) error { return errOf(w.votingJoiner().Join(ctx, newURL)) }},
	{name: "VotingJoiner.Replace", run: func(ctx context.Context, w *world) error {
		return errOf(w.votingJoiner().Replace(ctx, w.Member, newURL))
	}},
	{name: "Promote", learner: true, run: func(ctx context.Context, w *world) error {
		return errOf(learner.Promote(ctx, w.fake, w.learner, member.Config{}))
	}},
	{name: "PromoteStep", learner: true, run: func(ctx context.Context, w *world) error {
		return steps(ctx, func(m member.Memory) (member.StepResult, error) {
			return learner.PromoteStep(ctx, w.fake, w.learner, member.Config{}, m)
		})
	}},
	{name: "Promoter.Tend", learner: true, run: func(ctx context.Context, w *world) error {
		tended, err := w.promoter().Tend(ctx)
		for _, l := range tended {
			w.result += fmt.Sprintf("%s, reason %s", l.Did, member.ReasonOf(l.Why))
		}
		return err
	}},
	{name: "Promoter.Run", learner: true, run: func(ctx context.Context, w *world) error {
		ctx, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		return w.promoter().Run(ctx)
	}},
	{name: "Abort", learner: true, run: func(ctx context.Context, w *world) error { return w.joiner().Abort(ctx, newURL) }},
	{name: "AbortStep", learner: true, run: func(ctx context.Context, w *world) error {
		return steps(ctx, func(m member.Memory) (member.StepResult, error) { return w.joiner().AbortStep(ctx, newURL, m) })
	}},
	{name: "Remove", run: func(ctx context.Context, w *world) error {
		return member.Remove(ctx, w.fake, w.Member, member.Config{})
	}},
	{name: "Remove of a running voter", run: func(ctx context.Context, w *world) error {
		return member.Remove(ctx, w.fake, election.Survivor, member.Config{})
	}},
	{name: "RemoveAndList", run: func(ctx context.Context, w *world) error {
		remaining, err := member.RemoveAndList(ctx, w.fake, w.Member, member.Config{})
		w.result = fmt.Sprint(remaining)
		return err
	}},
	{name: "RemoveStep", run: func(ctx context.Context, w *world) error {
		return steps(ctx, func(m member.Memory) (member.StepResult, error) {
			return member.RemoveStep(ctx, w.fake, w.Member, member.Config{}, m)
		})
	}},
	{name: "Leave", run: func(ctx context.Context, w *world) error {
		return member.Leave(ctx, w.fake, w.Member, hooks(w.fake.HostOf(w.Member)))
	}},
	{name: "MoveLeader", run: func(ctx context.Context, w *world) error { return w.moveLeader(ctx, w.Other()) }},
	{name: "MoveLeader to any voter", run: func(ctx context.Context, w *world) error { return w.moveLeader(ctx, 0) }},
}

func (c call) play(t *testing.T, voters int, f election.Failure) (end string) {
	synctest.Test(t, func(t *testing.T) {
		var urls []string
		for i := range voters {
			urls = append(urls, fmt.Sprintf("http://10.0.0.%d:2380", i+1))
		}
		w := &world{Failure: f, t: t, fake: clustertest.New(urls...)}
		if c.learner {
			config := hooks(w.fake.Host(newURL))
			config.ReturnAt = member.CaughtUp
			joined, err := etcdjoin.Join(t.Context(), w.fake, "new", newURL, config)
			require.NoError(t, err)
			w.learner = joined.Member.ID
		}
		time.Sleep(time.Minute) // etcd refuses changes in the first seconds
		f.Inject(w.fake)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		err := c.run(ctx, w)
		require.NotEqualValues(t, "Unknown", member.ReasonOf(err), err)
		end = fmt.Sprintf("error %q; result %q; %s", member.ReasonOf(err), w.result, election.Membership(w.fake))
	})
	return end
}

// world is the cluster of one cell.
type world struct {
	election.Failure
	t       *testing.T
	fake    *clustertest.Cluster
	learner cluster.ID // 0 if the call needs no learner
	result  string     // what the call has returned besides its error; "" if the member list shows it
}

func hooks(host *clustertest.Host) member.Config {
	return member.Config{Start: host.Start, Stop: host.Stop, Exited: host.Exited, DataDir: host, StallTimeout: time.Minute}
}

func (w *world) joiner() *learner.LearnerJoiner {
	j, err := learner.NewJoiner(w.fake, "new", hooks(w.fake.Host(newURL)))
	require.NoError(w.t, err)
	return j
}

func (w *world) votingJoiner() *member.VotingJoiner {
	j, err := member.NewVotingJoiner(w.fake, "new", hooks(w.fake.Host(newURL)))
	require.NoError(w.t, err)
	return j
}

func (w *world) promoter() *learner.Promoter {
	p, err := learner.NewPromoter(w.fake, 0, member.Config{})
	require.NoError(w.t, err)
	return p
}

// joinAgain calls Join on the host of a voter, as its program does at every boot.
func (w *world) joinAgain(ctx context.Context, id cluster.ID) error {
	m := w.fake.Members()[id-1]
	return errOf(etcdjoin.Join(ctx, w.fake, m.Name, m.PeerURLs[0], hooks(w.fake.HostOf(id))))
}

func (w *world) moveLeader(ctx context.Context, to cluster.ID) error {
	leader, err := member.MoveLeader(ctx, w.fake, to, member.Config{})
	w.result = fmt.Sprintf("leader %s", leader.ID)
	return err
}

func (w *world) snapshot(s cluster.Snapshot, err error) error {
	w.result = fmt.Sprintf("leader %s, %d live voters, %d ailing, NoQuorum=%t", s.Leader, len(s.LiveVoters()), len(s.Ailing()), s.NoQuorum)
	return err
}

func (w *world) plan(p member.Plan, err error) error {
	w.result = fmt.Sprintf("%s %s, reason %s, order %s", p.Do, p.Member.ID, member.ReasonOf(p.Why), p.Order)
	return err
}

// steps calls step until the operation or ctx ends.
func steps(ctx context.Context, step func(member.Memory) (member.StepResult, error)) (err error) {
	for last := (member.StepResult{}); err == nil && last.Did != member.DoDone; pace.Sleep(ctx, last.After) {
		last, err = step(last.Memory)
	}
	return err
}

func errOf[T any](_ T, err error) error { return err }
