package distance_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/pace"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

const newPeerURL = "http://new:2380"

// withVoters runs test on an in-memory cluster, in virtual time.
func withVoters(t *testing.T, n cluster.ID, test func(*testing.T, *clustertest.Cluster)) {
	synctest.Test(t, func(t *testing.T) {
		var urls []string
		for id := range n {
			urls = append(urls, fmt.Sprintf("http://m%d:2380", id+1))
		}
		test(t, clustertest.New(urls...))
	})
}

// withLinks is like withVoters, and puts the hosts at the sites of a layout.
func withLinks(t *testing.T, sites layout, roundTrip time.Duration, voters cluster.ID, test func(*testing.T, *links)) {
	withVoters(t, voters, func(t *testing.T, fake *clustertest.Cluster) {
		test(t, &links{Cluster: fake, layout: sites, roundTrip: roundTrip, voters: voters, connected: map[connection]bool{}})
	})
}

// config returns a configuration without ReadWithin that records the warnings and waits in l.
func (l *links) config() member.Config {
	return member.Config{Start: l.Start, StallTimeout: 20 * time.Second, Observe: func(e member.Event) {
		switch e.Kind {
		case member.Warned:
			l.warnings = append(l.warnings, e.Text)
		case member.Waiting:
			l.waits = append(l.waits, e.Text)
		}
	}}
}

func newJoiner(t *testing.T, client cluster.Client, config member.Config) *learner.LearnerJoiner {
	joiner, err := learner.NewJoiner(client, "new", config)
	require.NoError(t, err)
	return joiner
}

// startLearner adds and starts the new member without delays, as another program would.
func (l *links) startLearner(t *testing.T) {
	config := member.Config{Start: l.Start, ReturnAt: member.CaughtUp}
	_, err := newJoiner(t, l.Cluster, config).Join(t.Context(), newPeerURL)
	require.NoError(t, err)
}

// A call is an entry point that promotes a learner.
type call struct {
	name    string
	givesUp bool // it ends with the reason of its wait; otherwise only its context ends it
	run     func(context.Context, *testing.T, *links, member.Config) error
}

var join = call{"Join", true, byJoin}

var calls = []call{
	join,
	{"Steps", true, bySteps},
	{"Steps without Memory", false, byStepsOfNewProcesses},
	{"Promote", true, byPromote},
	{"Promoter", false, byPromoter},
}

// promote runs the call for up to 90 s. A Step without Memory waits 30 s after its start.
func (c call) promote(t *testing.T, l *links, changes ...func(*member.Config)) error {
	config := l.config()
	for _, change := range changes {
		change(&config)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 90*time.Second)
	defer cancel()
	return c.run(ctx, t, l, config)
}

func byJoin(ctx context.Context, t *testing.T, l *links, config member.Config) error {
	_, err := newJoiner(t, l, config).Join(ctx, newPeerURL)
	return err
}

func bySteps(ctx context.Context, t *testing.T, l *links, config member.Config) (err error) {
	for last := (member.StepResult{}); err == nil && last.Did != member.DoDone; time.Sleep(last.After) {
		last, err = newJoiner(t, l, config).Step(ctx, newPeerURL, last.Memory)
	}
	return err
}

func byStepsOfNewProcesses(ctx context.Context, t *testing.T, l *links, config member.Config) (err error) {
	for last := (member.StepResult{}); err == nil && last.Did != member.DoDone; time.Sleep(last.After) {
		l.disconnect()
		last, err = newJoiner(t, l, config).Step(ctx, newPeerURL, member.Memory{})
	}
	return err
}

func byPromote(ctx context.Context, t *testing.T, l *links, config member.Config) error {
	config.Start = nil
	l.startLearner(t)
	_, err := learner.Promote(ctx, l, l.newMember(), config)
	return err
}

func byPromoter(ctx context.Context, t *testing.T, l *links, config member.Config) error {
	config.Start = nil
	l.startLearner(t)
	promoter, err := learner.NewPromoter(l, 0, config)
	require.NoError(t, err)
	for l.Count(clustertest.OpPromote) == 0 && pace.Sleep(ctx, time.Second) {
		_, _ = promoter.Tend(ctx) // the events report its errors
	}
	return ctx.Err()
}
