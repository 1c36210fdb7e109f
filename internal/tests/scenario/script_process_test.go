package scenario_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/tests/hints"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// process is one run of an installer, from its start to its end or its death.
type process struct {
	s            *script
	name, url    string
	config       member.Config
	reach        cluster.ClientConfig
	ctx          context.Context
	cancel       context.CancelFunc
	dead         atomic.Bool
	within       time.Duration
	wipesOnNewID bool                  // wipes its directory before starting another member
	losesMemory  bool                  // Memory is discarded after each Step
	every        time.Duration         // minimum interval between Steps
	extraLatency time.Duration         // latency to the cluster
	initial      map[cluster.ID]string // the initial cluster of each started member
	did          map[clustertest.Op]int
	eventCounts  map[member.Kind]int
	last         member.Event
	log          debugLog
}

// begin creates a process from the arguments of a join: name, peer URL and options.
func (s *script) begin(args []string) *process {
	p := &process{s: s, within: 10 * time.Minute, initial: map[cluster.ID]string{},
		did: map[clustertest.Op]int{}, eventCounts: map[member.Kind]int{}}
	if p.name, p.url = args[0], args[1]; p.url != "" {
		host := s.cluster.Host(p.url)
		p.config = member.Config{Start: p.start(host), Stop: p.stop(host), DataDir: disk{host, p}}
	}
	p.config.Observe, p.config.Logger = p.observe, slog.New(&p.log)
	for _, arg := range args[2:] {
		option, value, _ := strings.Cut(arg, "=")
		require.Contains(s.t, scriptOptions, option)
		scriptOptions[option](p, value)
	}
	p.ctx, p.cancel = context.WithTimeout(s.t.Context(), p.within)
	s.process, s.running = p, append(s.running, p)
	return p
}

func (p *process) client() cluster.Client {
	return wire{p.s.cluster.With(p.reach), p.extraLatency, &p.dead, newPendingCalls(), p.s.clusterAt, func(op clustertest.Op, err error) { _ = p.done(op, err) }}
}

// done counts successful calls.
func (p *process) done(op clustertest.Op, err error) error {
	if err == nil {
		p.did[op]++
	}
	return err
}

func (p *process) start(h *clustertest.Host) func(context.Context, member.StartSpec) error {
	return func(ctx context.Context, spec member.StartSpec) error {
		p.initial[spec.MemberID] = spec.InitialCluster
		p.log.starts++
		if p.wipesOnNewID && p.s.startedAs[p.url] != spec.MemberID {
			h.Wipe()
		}
		p.s.startedAs[p.url] = spec.MemberID
		return p.done(clustertest.OpStart, h.Start(ctx, spec))
	}
}

func (p *process) stop(h *clustertest.Host) func(context.Context) error {
	return func(ctx context.Context) error { return p.done(clustertest.OpStop, h.Stop(ctx)) }
}

type disk struct {
	*clustertest.Host
	p *process
}

func (d disk) Archive(ctx context.Context) error {
	return d.p.done(clustertest.OpArchive, d.Host.Archive(ctx))
}

// die ends the process as a kill does.
func (p *process) die() {
	p.dead.Store(true)
	p.cancel()
}

func (p *process) observe(e member.Event) {
	if p.dead.Load() {
		return
	}
	if e.Err != nil && e.Kind != member.Warned && member.ReasonOf(e.Err) == "Unknown" {
		p.s.violations = append(p.s.violations, fmt.Sprintf("event %s has an unknown reason: %v", e.Kind, e.Err))
	}
	p.eventCounts[e.Kind]++
	p.last = e
	p.s.event(e)
	for _, line := range p.s.onEvent[string(e.Kind)] {
		p.s.printTimed("  meanwhile %s", line)
		p.s.do(line)
	}
	delete(p.s.onEvent, string(e.Kind))
}

// spec formats the initial cluster of a start call.
func (p *process) spec(c clustertest.Call) string {
	if c.Op != clustertest.OpStart || p == nil {
		return ""
	}
	return " with " + p.initial[c.ID]
}

// kindOf maps each modifying call to the event that reports it.
var kindOf = map[clustertest.Op]member.Kind{
	clustertest.OpAdd: member.Adding, clustertest.OpRemove: member.Removing, clustertest.OpPromote: member.Promoting,
	clustertest.OpUpdate: member.Updating, clustertest.OpMoveLeader: member.Moving, clustertest.OpDisarm: member.Disarming,
	clustertest.OpStart: member.Starting, clustertest.OpStop: member.Stopped, clustertest.OpArchive: member.Archived,
	clustertest.OpBarrier: member.Proving,
}

// end prints the result of the process, and checks that its events report every change.
func (p *process) end(result string, err error) {
	p.cancel()
	p.s.writes()
	p.checkLog()
	switch {
	case p.dead.Load():
		p.s.printTimed("= killed")
		return
	case err != nil && p.last.Kind == member.Failed && p.last.Text == err.Error():
		p.s.printTimed("= %s", errorFields(err))
	case err != nil:
		p.s.printTimed("= %s: %v", errorFields(err), err)
	default:
		p.s.printTimed("= %s", result)
	}
	for _, op := range slices.Sorted(maps.Keys(p.did)) {
		reported := p.eventCounts[kindOf[op]]
		if op == clustertest.OpBarrier {
			reported += p.eventCounts[member.Nudged]
		}
		if reported < p.did[op] {
			p.s.violations = append(p.s.violations, fmt.Sprintf("%d calls of %s, but the events report %d", p.did[op], op, reported))
		}
	}
}

// errorFields formats the machine-readable parts of an error.
func errorFields(err error) string {
	var names []string
	for name, reason := range reasons {
		if errors.Is(err, reason) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	if _, ok := errors.AsType[*member.InputError](err); ok {
		names = append(names, "InputError")
	}
	if _, ok := errors.AsType[*cluster.ExitError](err); ok {
		names = append(names, "ExitError")
	}
	if wrong := hints.Check(err); wrong != nil {
		panic(wrong) // -update would otherwise record it
	}
	var join *member.JoinError
	if !errors.As(err, &join) {
		return fmt.Sprintf("%T", err)
	}
	about := ""
	if join.About.ID != join.MemberID && join.About.ID != 0 {
		about = " about " + join.About.ID.String()
	}
	return fmt.Sprintf("error at step %q%s, changed %t, is %s", join.Step, about, join.Changed, strings.Join(names, " "))
}

// joiner has the methods that LearnerJoiner and VotingJoiner share.
type joiner interface {
	member.Joiner
	Step(ctx context.Context, peerURL string, memory member.Memory) (member.StepResult, error)
	Plan(ctx context.Context, peerURL string) (member.Plan, error)
	Add(ctx context.Context, peerURL string) (member.StartSpec, error)
	Abort(ctx context.Context, peerURL string) error
	Replace(context.Context, cluster.ID, string) (member.Replacement, error)
	PlanReplace(context.Context, cluster.ID, string) (member.Plan, error)
	AbortStep(ctx context.Context, peerURL string, memory member.Memory) (member.StepResult, error)
}

func (p *process) joiner(voting bool) joiner {
	var j joiner
	var err error
	if voting {
		j, err = member.NewVotingJoiner(p.client(), p.name, p.config)
	} else {
		j, err = learner.NewJoiner(p.client(), p.name, p.config)
	}
	require.NoError(p.s.t, err)
	return j
}

func (p *process) outcome(r member.Result) string {
	text := fmt.Sprintf("%s; %d voters, quorum %d, margin %d, changed %t", r.Member, r.Voters, r.Quorum, r.Margin, r.Changed)
	for _, moment := range []struct {
		what string
		at   time.Time
	}{{"added", r.Added}, {"started", r.Started}, {"promoted", r.Promoted}, {"serving", r.Serving}} {
		if !moment.at.IsZero() {
			text += fmt.Sprintf(", %s @%.2f", moment.what, moment.at.Sub(p.s.began).Seconds())
		}
	}
	if r.WayBack != cluster.WayUnproven {
		text += ", connection from leader " + string(r.WayBack)
	}
	if r.Unproven {
		text += ", voter role unproven"
	}
	return text
}
