package main

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/etcdjoin/etcdjoin"
	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/member"
)

// A method joins a server to a cluster and returns when the server is a voter.
type method struct {
	name string
	join func(context.Context, caller, *host) (moments, error)
}

// moments holds the times of a join's steps; zero if the method does not report the step.
type moments struct{ called, added, promoted, serving time.Time }

// The methods alternate in each round. The safe oracle requires the same evidence for a promotion as the
// library, and polls for it every millisecond.
var (
	ours    = method{"etcdjoin", joinWithLibrary}
	kubeadm = method{"kubeadm", joinKubeadm}
	safe    = method{"safe oracle", joinSafe}
	old     = method{"direct voter", joinAsVoter}
	none    = method{"no join", joinNone}
)

func joinWithLibrary(ctx context.Context, from caller, h *host) (moments, error) {
	return joinWithConfig(ctx, from, h.address, h.config())
}

func joinWithConfig(ctx context.Context, from caller, s *etcdtest.Server, config member.Config) (moments, error) {
	m := moments{called: time.Now()}
	client := cluster.NewClient(from.etcd, from.config)
	defer client.Close()
	r, err := etcdjoin.Join(ctx, client, s.Name, s.PeerURL, config)
	if err != nil {
		return m, err
	}
	m.added, m.promoted, m.serving = r.Added, r.Promoted, r.Serving
	return m, ctx.Err()
}

// oracleMu serialises the oracle's adds, because etcd silently drops a membership change while
// another one is pending.
var oracleMu sync.Mutex

func joinSafe(ctx context.Context, from caller, h *host) (moments, error) {
	s := h.address
	defer from.peerPorts.CloseIdleConnections()
	defer from.clientPorts.CloseIdleConnections()
	oracleMu.Lock()
	defer oracleMu.Unlock()
	m := moments{called: time.Now()}
	var added *clientv3.MemberAddResponse
	err := eachMillisecond(ctx, func() bool { // etcd refuses until the voters have been connected for five seconds
		var err error
		added, err = from.etcd.MemberAddAsLearner(ctx, []string{s.PeerURL})
		return err == nil
	})
	m.added = time.Now()
	if err == nil {
		err = eachMillisecond(ctx, func() bool {
			if !h.process.Running() { // the server exits if it reads an outdated member list from a voter
				_ = h.start(ctx, from.cluster.InitialCluster(s))
			}
			return get(ctx, from.peerPorts, s.ListenPeerURL+"/downgrade/enabled") != "" // a linearizable read
		})
	}
	if err == nil {
		err = awaitFitness(ctx, from, s, added)
	}
	if err == nil {
		err = eachMillisecond(ctx, func() bool {
			_, err := from.etcd.MemberPromote(ctx, added.Member.ID)
			return err == nil
		})
	}
	m.promoted = time.Now()
	return m, err
}

// awaitFitness waits until every voter is connected to the learner, and a second member serves clients.
func awaitFitness(ctx context.Context, from caller, s *etcdtest.Server, added *clientv3.MemberAddResponse) error {
	var wg sync.WaitGroup
	await := func(url, text string) {
		wg.Go(func() {
			_ = eachMillisecond(ctx, func() bool { return strings.Contains(get(ctx, from.clientPorts, url), text) })
		})
	}
	for _, voter := range added.Members {
		if len(voter.ClientURLs) > 0 {
			await(voter.ClientURLs[0]+"/metrics", fmt.Sprintf(`active_peers{Local="%x",Remote="%x"} 1`, voter.ID, added.Member.ID))
		}
	}
	if len(added.Members) == 2 {
		await(s.ClientURL+"/version", "etcdserver")
		_, _ = from.etcd.Revoke(ctx, 1) // after a snapshot, the port opens only if another entry follows
	}
	wg.Wait()
	return context.Cause(ctx)
}

// awaitServing waits until the server responds to a linearizable request on its client port. A learner refuses it.
func awaitServing(ctx context.Context, c *etcdtest.Cluster, s *etcdtest.Server) error {
	cli := c.ClientFor(s)
	defer cli.Close()
	return eachMillisecond(ctx, func() bool {
		_, err := pb.NewKVClient(cli.ActiveConnection()).Range(ctx, &pb.RangeRequest{Key: []byte("bench")}) // clientv3 would pause before a retry
		return err == nil
	})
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
func joinAsVoter(ctx context.Context, from caller, h *host) (moments, error) {
	m := moments{called: time.Now()}
	from.cluster.AddVoter(h.address)
	m.added = time.Now()
	initial := from.cluster.InitialCluster(h.address)
	err := eachMillisecond(ctx, func() bool {
		_ = h.start(ctx, initial) // the server exits if it reads an outdated member list from a voter
		return get(ctx, loopback, h.address.ClientURL+"/version") != ""
	})
	m.promoted = time.Now()
	return m, err
}

// joinNone provides the baseline. It waits as long as most joins with data take, because a
// shorter period would contain fewer slow writes.
func joinNone(context.Context, caller, *host) (moments, error) {
	time.Sleep(7 * time.Second)
	return moments{}, nil
}
