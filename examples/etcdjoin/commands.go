package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/spf13/cobra"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/examples/metrics"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/member/statefile"
)

// joiner combines the options with the hooks of this host.
func (a *app) joiner(ctx context.Context, name string) (*learner.LearnerJoiner, error) {
	h, err := a.host.hooks(ctx)
	if err != nil {
		return nil, cmp.Or(ctx.Err(), usagef("%w", err))
	}
	c := a.config
	c.Start, c.Stop, c.Exited, c.MayAdd = h.Start, h.Stop, h.Exited, h.MayAdd
	c.DataDir, c.ServerVersion, c.MetricsURL = h.DataDir, h.ServerVersion, h.MetricsURL
	if c.Start == nil {
		c.Start = func(_ context.Context, s member.StartSpec) error {
			a.out.note(member.Waiting, "start etcd with "+strings.Join(environment(s), " "))
			return nil
		}
	}
	return learner.NewJoiner(a.client, name, c)
}

func (a *app) join(ctx context.Context, args []string) error {
	j, err := a.joiner(ctx, args[0])
	if err != nil {
		return err
	}
	r, err := j.Join(ctx, args[1])
	return a.out.result(r, summary(r), err)
}

func (a *app) abort(ctx context.Context, args []string) error {
	j, err := a.joiner(ctx, args[0])
	if err != nil {
		return err
	}
	return a.out.result(map[string]string{"aborted": args[1]}, args[1]+" is not a member", j.Abort(ctx, args[1]))
}

func (a *app) promote(ctx context.Context, args []string) error {
	m, err := a.find(ctx, args[0])
	if err != nil {
		return err
	}
	r, err := learner.Promote(ctx, a.client, m.ID, a.config)
	return a.out.result(r, summary(r), err)
}

func (a *app) remove(ctx context.Context, args []string) error {
	s, err := cluster.Look(ctx, a.client)
	if err != nil {
		return err
	}
	m, err := a.resolveForRemoval(s, args)
	if err != nil {
		return err
	}
	if err := a.config.MayRemove(ctx, m); err != nil { // confirm now: Remove moves the leadership before this hook
		return err
	}
	err = member.Remove(ctx, a.client, m.ID, a.config)
	return a.out.result(map[string]any{"removed": m}, m.String()+" is removed", err)
}

func (a *app) replace(ctx context.Context, args []string) error {
	s, err := cluster.Look(ctx, a.client)
	if err != nil {
		return err
	}
	old, err := a.resolveForRemoval(s, args)
	if err != nil {
		return err
	}
	atURL, _ := s.ByURLs(strings.Split(args[2], ","))
	if inPlace := old.Name == args[1] || old.ID == atURL.ID; inPlace && old.ID != parseID(args[0]) {
		return usagef("%s has the name or URL of the new member, so a repeated run could confuse them. Next: give its ID %s", args[0], old.ID)
	}
	path, err := a.statePath(s, args, ".json")
	if err != nil {
		return err
	}
	a.config.State, a.config.MayRemove = statefile.File{Path: path}, a.confirmRemoval(s.Margin())
	j, err := a.joiner(ctx, args[1])
	if err != nil {
		return err
	}
	r, err := j.Replace(ctx, old.ID, args[2])
	return a.out.result(r, old.String()+" is removed\n"+summary(r.Result), err)
}

func (a *app) planCommand() *cobra.Command {
	var old string
	cmd := a.command("plan NAME PEER-URL", "Show what join or replace would do", 2, func(ctx context.Context, args []string) error {
		p, err := a.plan(ctx, old, args[0], args[1])
		if err := a.out.result(p, flagNames.Replace(p.String()), err); err != nil || p.Do != member.DoRefuse {
			return err
		}
		return p.Why
	})
	cmd.Flags().StringVar(&old, "replace", "", "plan the replacement of `MEMBER`")
	return cmd
}

func (a *app) plan(ctx context.Context, old, name, peerURL string) (member.Plan, error) {
	j, err := a.joiner(ctx, name)
	if err != nil {
		return member.Plan{}, err
	}
	if old == "" {
		return j.Plan(ctx, peerURL)
	}
	m, err := a.find(ctx, old)
	if err != nil {
		return member.Plan{}, err
	}
	return j.PlanReplace(ctx, m.ID, peerURL)
}

func (a *app) addCommand() *cobra.Command {
	var env bool
	cmd := a.command("add NAME PEER-URL", "Add a learner and print the settings to start it with", 2, func(ctx context.Context, args []string) error {
		if env && a.out.format == "json" {
			return usagef("--env cannot be combined with --output json")
		}
		j, err := a.joiner(ctx, args[0])
		if err != nil {
			return err
		}
		spec, err := j.Add(ctx, args[1])
		text := strings.Join(environment(spec), "\n")
		if !env {
			text = fmt.Sprintf("Start etcd with these settings, then run: etcdjoin promote %s\n%s", spec.MemberID, text)
		}
		return a.out.result(spec, text, err)
	})
	cmd.Flags().BoolVar(&env, "env", false, "print only the variables, for a shell or an EnvironmentFile")
	return cmd
}

var specialInQuotes = regexp.MustCompile("[\"\\\\$`]")

// environment returns variable assignments that are quoted for both a shell and systemd.
func environment(s member.StartSpec) []string {
	quote := func(value string) string { return `"` + specialInQuotes.ReplaceAllString(value, `\$0`) + `"` }
	return []string{"ETCD_NAME=" + quote(s.Name), "ETCD_INITIAL_CLUSTER=" + quote(s.InitialCluster), `ETCD_INITIAL_CLUSTER_STATE="existing"`}
}

func summary(r member.Result) string {
	return fmt.Sprintf("%s is serving; voters: %d, tolerated failures: %d", r.Member, r.Voters, r.Margin)
}

type statusReport struct {
	cluster.Snapshot
	ToleratedFailures int      `json:"toleratedFailures"`
	Problems          []string `json:"problems"`
}

func (a *app) status(ctx context.Context, _ []string) error {
	s, err := cluster.Look(ctx, a.client)
	if err != nil {
		return exitError{err, exitOperator}
	}
	r := statusReport{s.Shown(), s.Margin(), []string{}}
	if s.NoQuorum {
		r.Problems = append(r.Problems, "the cluster has no quorum")
	}
	for _, problem := range r.Ailing() {
		r.Problems = append(r.Problems, problem.Error())
	}
	for _, m := range r.Learners() {
		if !r.InContact(m) {
			r.Problems = append(r.Problems, m.String()+" has not started, is down, or has no contact with the leader")
		}
	}
	if err := a.out.result(r, r.String(), nil); err != nil || len(r.Problems) == 0 {
		return err
	}
	return exitError{errors.New("the cluster has problems"), exitOperator}
}

func (r statusReport) String() string {
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "NAME\tID\tROLE\tVERSION\tLAG\tPEER URLS")
	for _, m := range r.Members {
		role, lag := m.Role(), "-"
		if m.ID == r.Leader {
			role = "leader"
		}
		if entries, known := r.Lag(m); known {
			lag = fmt.Sprint(entries)
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\t%s\n", cmp.Or(m.Name, "-"), m.ID, role, cmp.Or(m.Status.Version, "-"), lag, strings.Join(m.PeerURLs, ","))
	}
	table.Flush()
	fmt.Fprintf(&text, "voters: %d, tolerated failures: %d", len(r.Voters()), r.ToleratedFailures)
	for _, problem := range r.Problems {
		text.WriteString("\nproblem: " + problem)
	}
	return text.String()
}

func (a *app) promoterCommand() *cobra.Command {
	var address string
	var interval time.Duration
	cmd := a.command("promoter", "Keep running and promote every learner that has caught up", 0, func(ctx context.Context, _ []string) error {
		if interval <= 0 {
			return usagef("--interval must be positive")
		}
		registry := prometheus.NewRegistry()
		collector := metrics.New(registry)
		if address != "" {
			listener, err := new(net.ListenConfig).Listen(ctx, "tcp", address)
			if err != nil {
				return usagef("--metrics-addr: %w", err)
			}
			server := &http.Server{Handler: promhttp.HandlerFor(registry, promhttp.HandlerOpts{}), ReadTimeout: time.Minute}
			go server.Serve(listener) //nolint:errcheck // returns when the server is closed
			defer server.Close()
			a.out.note("metrics", "http://"+listener.Addr().String()+"/metrics")
		}
		return a.promoter(ctx, interval, collector)
	})
	cmd.Flags().StringVar(&address, "metrics-addr", "", "serve Prometheus metrics at `HOST:PORT`")
	cmd.Flags().DurationVar(&interval, "interval", 10*time.Second, "time between two reads of the cluster")
	return cmd
}

func (a *app) promoter(ctx context.Context, interval time.Duration, collector *metrics.Collector) error {
	a.config.Observe = func(e member.Event) {
		collector.Observe(e)
		a.out.event(e)
		if e.Kind == member.Failed && a.out.format != "json" {
			a.out.note(member.Warned, e.Text)
		}
	}
	p, err := learner.NewPromoter(a.client, interval, a.config)
	if err != nil {
		return err
	}
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { _ = p.Run(ctx) }) // returns only the error of ctx

	// The Promoter emits no event while there is no learner or the cluster is unreachable.
	for reported := member.Reason(""); ; {
		s, err := cluster.Look(ctx, a.client)
		collector.ObserveCluster(s, p.Learners()...)
		if err != nil && ctx.Err() == nil && member.ReasonOf(err) != reported {
			a.out.note(member.Warned, "cannot read the cluster: "+err.Error())
		}
		reported = member.ReasonOf(err)
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(interval):
		}
	}
}
