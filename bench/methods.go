package main

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// A method joins a server to a cluster and returns when the server is a voter.
type method struct {
	name string
	join func(context.Context, *etcdtest.Cluster, *etcdtest.Server) (moments, error)
}

// moments holds the times of a join's steps; zero if the method does not report the step.
type moments struct {
	called, added, promoted time.Time
	opened                  time.Time // the client port first responded to polling
	serving                 time.Time // the join was done
}

// The methods alternate in each round. An oracle is a reference method that polls every millisecond to
// find the earliest possible promotion. The raw oracle only requests the promotion, which etcd also grants
// for a dead or lagging learner. The safe oracle first requires a linearizable read from the learner.
var (
	ours    = method{"etcdjoin", joinWithLibrary}
	kubeadm = method{"kubeadm", joinKubeadm}
	safe    = method{"safe oracle", joinSafe}
	raw     = method{"raw oracle", joinRaw}
	old     = method{"direct voter", joinAsVoter}
	none    = method{"no join", joinNone}
)

func joinWithLibrary(ctx context.Context, c *etcdtest.Cluster, s *etcdtest.Server) (moments, error) {
	m := moments{called: time.Now()}
	client := cluster.NewClient(c.Client(), cluster.ClientConfig{})
	defer client.Close()
	var opened chan time.Time
	j, err := learner.NewJoiner(client, s.Name, member.Config{Start: func(_ context.Context, spec member.StartSpec) error {
		if opened == nil {
			opened = make(chan time.Time, 1)
			defer func() { go reportFirstResponse(ctx, s, opened) }()
		}
		return s.Start(spec.InitialCluster)
	}})
	if err != nil {
		return m, err
	}
	r, err := j.Join(ctx, s.PeerURL)
	if err != nil {
		return m, err
	}
	m.added, m.promoted, m.serving = r.Added, r.Promoted, r.Serving
	m.opened = <-opened
	return m, ctx.Err()
}

// reportFirstResponse reports the time of the client port's first response.
func reportFirstResponse(ctx context.Context, s *etcdtest.Server, at chan<- time.Time) {
	_ = s.WaitServing(ctx) // the join reports the same failure
	at <- time.Now()
}

func joinRaw(ctx context.Context, c *etcdtest.Cluster, s *etcdtest.Server) (moments, error) {
	return joinOracle(ctx, c, s, func() bool { return true })
}

func joinSafe(ctx context.Context, c *etcdtest.Cluster, s *etcdtest.Server) (moments, error) {
	defer http.DefaultClient.CloseIdleConnections()
	return joinOracle(ctx, c, s, func() bool { return readSucceeds(ctx, s) })
}

// oracleMu serialises the oracles' adds, because etcd silently drops a membership change while
// another one is pending.
var oracleMu sync.Mutex

func joinOracle(ctx context.Context, c *etcdtest.Cluster, s *etcdtest.Server, ready func() bool) (moments, error) {
	oracleMu.Lock()
	defer oracleMu.Unlock()
	m := moments{called: time.Now()}
	var id uint64
	err := eachMillisecond(ctx, func() bool { // etcd refuses until the voters have been connected for five seconds
		added, err := c.Client().MemberAddAsLearner(ctx, []string{s.PeerURL})
		if err == nil {
			id = added.Member.ID
		}
		return err == nil
	})
	m.added = time.Now()
	if err == nil {
		err = eachMillisecond(ctx, func() bool {
			if !s.Running() { // the server exits if it reads an outdated member list from a voter
				_ = s.Start(c.InitialCluster(s))
			}
			return ready()
		})
	}
	if err == nil {
		err = eachMillisecond(ctx, func() bool {
			_, err := c.Client().MemberPromote(ctx, id)
			return err == nil
		})
	}
	m.promoted = time.Now()
	return m, err
}

// readSucceeds reports whether a linearizable read through the learner succeeds at once.
func readSucceeds(ctx context.Context, s *etcdtest.Server) bool {
	ctx, cancel := context.WithTimeout(ctx, 250*time.Millisecond)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, s.PeerURL+"/downgrade/enabled", nil)
	if err != nil {
		return false
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	return resp.StatusCode == http.StatusOK
}

func eachMillisecond(ctx context.Context, done func() bool) error {
	for !done() {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		time.Sleep(time.Millisecond)
	}
	return nil
}

// joinAsVoter adds the member directly as a voter and then starts it.
func joinAsVoter(ctx context.Context, c *etcdtest.Cluster, s *etcdtest.Server) (moments, error) {
	m := moments{called: time.Now()}
	c.AddVoter(s)
	m.added = time.Now()
	err := errors.Join(s.Start(c.InitialCluster(s)), s.WaitServing(ctx))
	m.promoted = time.Now()
	return m, err
}

// joinNone only waits as long as a fast join takes. It provides the baseline.
func joinNone(context.Context, *etcdtest.Cluster, *etcdtest.Server) (moments, error) {
	time.Sleep(time.Second)
	return moments{}, nil
}
