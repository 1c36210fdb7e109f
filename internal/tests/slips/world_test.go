package slips_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// The machines beside those of the members. A machine's number is also the ID of its member.
const (
	emptyMachine   = 8
	newMachine     = 9
	removedMachine = 10
	secondAddress  = 20 // added to a machine's number, its other address
)

func peerURL(machine int) string { return fmt.Sprintf("http://10.0.0.%d:2380", machine) }

// A machine has two addresses, one data directory and one server. It has no ready-made hooks.
type machine struct {
	*clustertest.Host
	deleted atomic.Bool // the server still runs, but its files are deleted; a timer ends that
}

func (m *machine) Inspect(ctx context.Context) (cluster.DataInfo, error) {
	if m.deleted.Load() {
		return cluster.DataInfo{Kind: cluster.DataEmpty}, nil
	}
	return m.Host.Inspect(ctx)
}

func (m *machine) exitIfDeleted() {
	if m.deleted.Swap(false) {
		m.Wipe()
	}
}

type world struct {
	*clustertest.Cluster
	machines map[int]*machine
	old      int // the machine of the member that the operator wants to remove or repair
}

var conditions = []string{"running", "leader", "stopped", "wiped", "deleted", "learner"}

// newWorld returns a cluster whose last member is in one of the conditions.
func newWorld(voters int, condition string) *world {
	var urls []string
	for i := range voters {
		urls = append(urls, peerURL(i+1))
	}
	w := &world{clustertest.New(urls...), map[int]*machine{}, voters}
	w.Stranger(peerURL(99))
	w.startLearner(removedMachine)
	w.Removed(removedMachine)
	switch id := cluster.ID(voters); condition {
	case "leader":
		w.SetLeader(id)
	case "stopped":
		w.Kill(id)
	case "wiped":
		w.Wipe(id)
	case "learner":
		w.old++
		w.startLearner(w.old)
	}
	time.Sleep(20 * time.Second)
	for i := 1; i <= removedMachine; i++ {
		w.machines[i] = &machine{Host: w.Host(peerURL(i))}
	}
	w.machines[w.old].deleted.Store(condition == "deleted")
	time.AfterFunc(20*time.Second, w.machines[w.old].exitIfDeleted)
	return w
}

func (w *world) startLearner(machine int) {
	w.Restart(w.AddRaw(cluster.Member{ID: cluster.ID(machine), PeerURLs: []string{peerURL(machine)}, Learner: true}))
}

// count returns the listed voters, and the running ones that have their files.
func (w *world) count() (voters, healthy int) {
	learner := func(m cluster.Member) bool { return m.Learner }
	doomed := func(m cluster.Member) bool { return int(m.ID) == w.old && w.machines[w.old].deleted.Load() }
	return len(slices.DeleteFunc(w.Members(), learner)), len(slices.DeleteFunc(w.LiveVoters(), doomed))
}

func (w *world) config(c *call) member.Config {
	m := w.machines[c.machine]
	config := member.Config{DataDir: m, State: c.state, StallTimeout: 40 * time.Second, ConnectTimeout: 5 * time.Second,
		AlsoVoter: true, UpdateAddress: c.operation == "update address", Rejoin: c.operation == "rejoin" || c.replaces(),
		StopMember: func(ctx context.Context, s member.StartSpec) error { return m.StopMember(ctx, s) }, // m.Host can change
		Start:      func(ctx context.Context, s member.StartSpec) error { return w.start(ctx, c, s) },
	}
	if c.unconfirmed {
		config.MayRemove = func(context.Context, cluster.Member) error { return errors.New("not confirmed") }
	}
	if c.crashes {
		config.OnFailure = member.Keep
	}
	if c.operation == "evict" {
		config.SameName, config.Slot, config.EvictAfter = member.ReplaceIfDead, member.EvictDead, time.Minute
	}
	return config
}

func (w *world) start(ctx context.Context, c *call, s member.StartSpec) error {
	if url := s.PeerURLs[0]; c.brokenStart || url != peerURL(c.machine) && url != peerURL(c.machine+secondAddress) {
		c.startFailed = true
		return errors.New("cannot listen on " + url)
	}
	m, at := w.machines[c.machine], w.Host(s.PeerURLs...)
	if m.exitIfDeleted(); m.Host != at {
		m.SwapData(at)
		m.Host = at
	}
	return m.Start(ctx, s)
}

func (w *world) run(ctx context.Context, c *call) error {
	ctx, cancel := context.WithTimeout(ctx, c.limit)
	defer cancel()
	if c.endpoint != "" {
		w.OwnEndpoints(c.endpoint)
	}
	config := w.config(c)
	j, err := learner.NewJoiner(w.Cluster, c.name, config)
	switch {
	case err != nil:
	case c.operation == "remove":
		err = member.Remove(ctx, w.Cluster, c.id, config)
	case c.operation == "leave":
		err = member.Leave(ctx, w.Cluster, c.id, config)
	case c.operation == "abort":
		err = j.Abort(ctx, c.url)
	case c.operation == "restart":
		_, err = j.Restart(ctx, c.url)
	case c.replaces():
		_, err = j.Replace(ctx, c.id, c.url)
	default:
		_, err = j.Join(ctx, c.url)
	}
	return err
}
