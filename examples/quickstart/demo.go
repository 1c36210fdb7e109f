package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"text/tabwriter"
	"time"

	etcdversion "go.etcd.io/etcd/api/v3/version"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

// join adds s as a learner, starts it, and promotes it when it has caught up.
// These hooks suffice only for a server that never restarts; the module embedded has complete ones.
func (d *demo) join(ctx context.Context, s *server) error {
	joiner, err := learner.NewJoiner(d.client, s.name, member.Config{
		ServerVersion: version.MustParse(etcdversion.Version), // the release of the embedded etcd
		Start: func(_ context.Context, spec member.StartSpec) error {
			return s.start(spec.InitialCluster, embed.ClusterStateFlagExisting)
		},
		Stop:      func(context.Context) error { s.stop(); return nil },
		Observe:   d.show,
		OnFailure: member.Undo, // a failed join removes its learner, even if it has started
	})
	if err != nil {
		return err
	}
	_, err = joiner.Join(ctx, s.peerURL.String())
	return err
}

type demo struct {
	dir     string
	out     io.Writer
	began   time.Time
	servers []*server
	client  cluster.Client
	writers writers

	promoted time.Time // time of the last promotion; zero once the wait after it has been explained
}

func (d *demo) run(ctx context.Context, voters, mib int) error {
	d.began = time.Now()
	for i := range voters {
		s, err := newServer(d.dir, fmt.Sprint("member-", i+1))
		if err != nil {
			return err
		}
		defer s.stop()
		d.servers = append(d.servers, s)
	}
	first := d.servers[0]
	if err := first.found(ctx); err != nil {
		return err
	}
	etcd, err := dial(first.clientURL.String())
	if err != nil {
		return err
	}
	defer etcd.Close()
	d.client = cluster.NewClient(etcd, cluster.ClientConfig{})
	err = d.grow(ctx, etcd, mib)
	return cmp.Or(d.report(), ctx.Err(), err)
}

// grow joins one server after the other while clients write.
func (d *demo) grow(ctx context.Context, kv clientv3.KV, mib int) error {
	if err := d.writers.put(kv, "first"); err != nil {
		return fmt.Errorf("the first write: %w", err)
	}
	d.logf("member-1: serving: first member at %s", &d.servers[0].clientURL)
	if mib > 0 {
		d.logf("member-1: preloading %d MiB", mib)
	}
	if err := preload(ctx, kv, mib); err != nil {
		return err
	}
	stop := d.writers.start(kv)
	defer stop()
	for _, s := range d.servers[1:] {
		if err := d.join(ctx, s); err != nil {
			return err
		}
	}
	return nil
}

// show prints the main steps of a join. Config.Logger would log all events.
func (d *demo) show(e member.Event) {
	switch e.Kind {
	case member.Added:
		d.logf("%s: added: learner %s, which does not count for the quorum", e.Name, e.Member.ID)
	case member.GotVote:
		d.promoted = time.Now()
		d.logf("%s: %s: %s", e.Name, e.Kind, e.Text)
	case member.Started, member.Promoting, member.Served, member.Undone, member.Kept:
		d.logf("%s: %s: %s", e.Name, e.Kind, e.Text)
	case member.Progressed:
		if e.Step == member.StepCatchUp {
			d.logf("%s: catching up: the leader is at index %d", e.Name, e.Progress.LeaderIndex)
		}
		d.explainPublishWait(e)
	case member.Waiting:
		if errors.Is(e.Err, cluster.ErrUnhealthy) {
			d.logf("%s: waiting: etcd accepts a new member 5 seconds after the last one", e.Name)
		}
		d.explainPublishWait(e)
	}
}

// explainPublishWait prints one line if a new voter needs more than a second to serve clients.
// etcd can lose the request with which a server publishes its name, and repeats it after a timeout.
func (d *demo) explainPublishWait(e member.Event) {
	overdue := !d.promoted.IsZero() && time.Since(d.promoted) >= time.Second
	if e.Step == member.StepServe && overdue {
		d.promoted = time.Time{}
		d.logf("%s: waiting: etcd can take 7 seconds to publish a new member; writes continue", e.Name)
	}
}

func (d *demo) logf(format string, args ...any) {
	fmt.Fprintf(d.out, "%5.1fs  %s\n", time.Since(d.began).Seconds(), fmt.Sprintf(format, args...))
}

// report prints the members and checks the writes. It also runs after Ctrl-C.
func (d *demo) report() error {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	s, err := cluster.AwaitHealth(ctx, d.client)
	if err != nil {
		return err
	}
	lost, err := d.writers.countLost(ctx, d.printMembers(s))
	if err != nil {
		return err
	}
	fmt.Fprintf(d.out, "%d of %d voters make a quorum\n", s.Quorum(), len(s.Voters()))
	fmt.Fprintf(d.out, "the slowest of %d writes took %d ms\n", d.writers.sent, d.writers.slowest.Milliseconds())
	fmt.Fprintf(d.out, "writes: %d acknowledged, %d lost\n", len(d.writers.acknowledged), lost)
	if lost > 0 {
		return fmt.Errorf("%d acknowledged writes are lost", lost)
	}
	return nil
}

// printMembers prints a table and returns the voters' client URLs.
func (d *demo) printMembers(s cluster.Snapshot) (clientURLs []string) {
	table := tabwriter.NewWriter(d.out, 0, 0, 2, ' ', 0)
	defer table.Flush()
	fmt.Fprintln(table, "\nID\tNAME\tROLE\tPEER URL")
	for _, node := range d.servers {
		m, listed := s.ByURLs([]string{node.peerURL.String()})
		if listed {
			fmt.Fprintf(table, "%s\t%s\t%s\t%s\n", m.ID, node.name, m.Role(), &node.peerURL)
		}
		if m.Voting() {
			clientURLs = append(clientURLs, node.clientURL.String())
		}
	}
	return clientURLs
}
