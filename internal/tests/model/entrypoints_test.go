package model

import (
	"context"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// The member that an entryPoint adds to threeVoters.
const (
	newURL            = "http://d:2380"
	newID  cluster.ID = 4
)

func threeVoters() *clustertest.Cluster {
	return clustertest.New("http://a:2380", "http://b:2380", "http://c:2380")
}

// program holds the arguments of an entryPoint.
type program struct {
	client cluster.Client
	joiner *learner.LearnerJoiner
	config member.Config
}

func newProgram(t *testing.T, client cluster.Client, config member.Config) program {
	t.Helper()
	joiner, err := learner.NewJoiner(client, "new", config)
	require.NoError(t, err)
	return program{client, joiner, config}
}

// entryPoint is one way to add a learner and promote it.
type entryPoint func(context.Context, program) error

// entryPoints return an error if the join stalls.
var entryPoints = map[string]entryPoint{
	"Join": func(ctx context.Context, c program) error {
		_, err := c.joiner.Join(ctx, newURL)
		return err
	},
	"Replace": func(ctx context.Context, c program) error {
		_, err := c.joiner.Replace(ctx, 3, newURL)
		return err
	},
	"Step": func(ctx context.Context, c program) error {
		return stepUntilDone(func(m member.Memory) (member.StepResult, error) { return c.joiner.Step(ctx, newURL, m) })
	},
	"Promote": afterAddAndStart(func(ctx context.Context, c program) error {
		_, err := learner.Promote(ctx, c.client, newID, c.config)
		return err
	}),
	"PromoteStep": afterAddAndStart(func(ctx context.Context, c program) error {
		return stepUntilDone(func(m member.Memory) (member.StepResult, error) {
			return learner.PromoteStep(ctx, c.client, newID, c.config, m)
		})
	}),
}

// allEntryPoints returns entryPoints, and those that only their context ends or that limit each call.
func allEntryPoints() map[string]entryPoint {
	all := maps.Clone(entryPoints)
	all["Step with deadline"] = func(ctx context.Context, c program) error {
		return stepUntilDone(func(m member.Memory) (member.StepResult, error) {
			ctx, cancel := context.WithTimeout(ctx, 4*time.Second)
			defer cancel()
			return c.joiner.Step(ctx, newURL, m)
		})
	}
	all["Promoter"] = promoterRounds(false)
	all["new Promoter for each round"] = promoterRounds(true)
	return all
}

func promoterRounds(renew bool) entryPoint {
	return afterAddAndStart(func(ctx context.Context, c program) (err error) {
		var promoter *learner.Promoter
		for ; ; time.Sleep(time.Second) {
			if promoter == nil || renew {
				if promoter, err = learner.NewPromoter(c.client, 0, c.config); err != nil {
					return err
				}
			}
			if tended, err := promoter.Tend(ctx); err != nil || len(tended) == 0 {
				return err
			}
		}
	})
}

func afterAddAndStart(promote entryPoint) entryPoint {
	return func(ctx context.Context, c program) error {
		spec, err := c.joiner.Add(ctx, newURL)
		if err != nil {
			return err
		}
		if err := c.config.Start(ctx, spec); err != nil {
			return err
		}
		return promote(ctx, c)
	}
}

func stepUntilDone(step func(member.Memory) (member.StepResult, error)) (err error) {
	var did member.StepResult
	for err == nil && did.Did != member.DoDone {
		time.Sleep(did.After)
		did, err = step(did.Memory)
	}
	return err
}

// forEntryPoints runs a subtest in virtual time for each entry point.
func forEntryPoints(t *testing.T, entries map[string]entryPoint, test func(*testing.T, entryPoint)) {
	for name, call := range entries {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, call) })
		})
	}
}

func within(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// waitsUntilContextEnds runs an entry point that never succeeds, and returns the reasons for which it has waited.
func waitsUntilContextEnds(t *testing.T, call entryPoint, c *clustertest.Cluster, client cluster.Client) (waits string) {
	config := member.Config{Start: c.Start, Observe: func(e member.Event) {
		if e.Kind == member.Waiting {
			waits += e.Text + "\n"
		}
	}}
	require.Regexp(t, "canceled|timed out|deadline exceeded", call(within(t, 70*time.Second), newProgram(t, client, config)))
	return waits
}

// firstFailure runs the entry point, and returns the first failure that it reports, because a Promoter returns none.
func firstFailure(t *testing.T, call entryPoint, c *clustertest.Cluster, client cluster.Client) error {
	var failures []error
	config := member.Config{Start: c.Start, Observe: func(e member.Event) {
		if e.Kind == member.Failed {
			failures = append(failures, e.Err)
		}
	}}
	err := call(within(t, 70*time.Second), newProgram(t, client, config))
	return append(failures, err)[0]
}
