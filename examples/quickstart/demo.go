package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

const (
	startWithin = time.Minute
	// finishWithin is the timeout for the final check and the table. A newly promoted member may
	// take 7 s until it serves clients.
	finishWithin = 2 * time.Minute
)

// demo holds the state of one run.
type demo struct {
	cluster *servers
	client  *clientv3.Client // connected to the first member
	writers *writers
	screen  *screen
	stderr  io.Writer
}

// demonstrate runs the demo and returns the exit code.
func demonstrate(ctx context.Context, o options, dir string, stdout, stderr io.Writer) int {
	d, err := begin(ctx, dir, stdout, stderr)
	if err != nil {
		fmt.Fprintln(stderr, "quickstart:", err)
		return exitFailed
	}
	defer d.close()
	return d.finish(ctx, d.grow(ctx, o))
}

// begin starts the first member. It ignores interrupts, because it is quick and all later steps
// need a cluster.
func begin(ctx context.Context, dir string, stdout, stderr io.Writer) (*demo, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), startWithin)
	defer cancel()
	d := &demo{screen: newScreen(stdout), stderr: stderr}
	c, err := startCluster(ctx, dir, stderr)
	if err != nil {
		return nil, err
	}
	d.cluster = c
	if d.client, err = c.dial(c.nodes[0].clientURL); err != nil {
		c.close()
		return nil, err
	}
	d.writers = newWriters(d.client)
	d.screen.logf("%s: serving: first member at %s", c.nodes[0].name, c.nodes[0].clientURL)
	return d, nil
}

func (d *demo) close() {
	d.writers.stop()
	d.client.Close()
	d.cluster.close()
}

// grow joins one member after the other, up to the number wanted.
func (d *demo) grow(ctx context.Context, o options) error {
	defer d.announceInterrupt(ctx)()
	if err := d.preload(ctx, o.mib); err != nil {
		return err
	}
	if err := d.writers.start(); err != nil {
		return err
	}
	for len(d.cluster.nodes) < o.voters {
		n, err := d.cluster.newNode(ctx)
		if err != nil {
			return err
		}
		if _, err := d.join(ctx, n); err != nil {
			return err
		}
	}
	return nil
}

// announceInterrupt prints a message immediately after an interrupt, because undoing the join may take a
// moment. Calling end disables the message, or waits until it has been printed.
func (d *demo) announceInterrupt(ctx context.Context) (end func()) {
	printed := make(chan struct{})
	unregister := context.AfterFunc(ctx, func() {
		defer close(printed)
		d.screen.logf("interrupted: undoing the current join; press Ctrl-C again to exit immediately")
	})
	return func() {
		if !unregister() {
			<-printed
		}
	}
}

// join shows how to use the library: create a client of the running cluster, create a joiner with
// hooks that start and stop the new server, and call Join. With member.Undo, a failed join removes
// its learner, even if the learner has started.
func (d *demo) join(ctx context.Context, n *node) (member.Result, error) {
	client := cluster.NewClient(d.client, cluster.ClientConfig{})
	defer client.Close()
	view := d.screen.newView(n, d.cluster.nodes[0])
	defer view.close()
	joiner, err := learner.NewJoiner(client, n.name, member.Config{
		Start:      n.Start,
		StopMember: n.StopMember,
		Exited:     n.Exited,
		Observe:    view.observe,
		OnFailure:  member.Undo,
	})
	if err != nil {
		return member.Result{}, err
	}
	return joiner.Join(ctx, n.peerURL)
}

// preload writes data before the joins.
func (d *demo) preload(ctx context.Context, mib int) error {
	if mib == 0 {
		return nil
	}
	began := time.Now()
	d.screen.logf("%s: preloading %d MiB", d.cluster.nodes[0].name, mib)
	if err := preload(ctx, d.client, mib); err != nil {
		return fmt.Errorf("preload: %w", err)
	}
	d.screen.logf("%s: preloaded %d MiB in %.1f s", d.cluster.nodes[0].name, mib, time.Since(began).Seconds())
	return nil
}

// finish checks the writes through every voter, prints the table and the last
// line, and decides the exit code. It runs after an interrupt too.
func (d *demo) finish(ctx context.Context, growErr error) int {
	code := exitDone
	switch {
	case growErr != nil && ctx.Err() != nil:
		code = exitInterrupted
	case growErr != nil:
		code = d.failed(growErr)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), finishWithin)
	defer cancel()
	d.writers.stop()
	table, err := readTable(ctx, d.client)
	if err != nil {
		return d.failed(fmt.Errorf("list the members: %w", err))
	}
	report, err := d.writers.check(ctx, table.voters())
	if err != nil {
		return d.failed(fmt.Errorf("read back what was written: %w", err))
	}
	d.screen.print("\n%s%s\n%s\n", table, report.clientImpact(), report)
	if err := errors.Join(table.check(), report.check()); err != nil {
		return d.failed(err)
	}
	return code
}

// failed prints err and the servers' last errors, and returns the exit code.
func (d *demo) failed(err error) int {
	fmt.Fprintf(d.stderr, "quickstart: %v\n", err)
	if log := d.cluster.errors(); log != "" {
		fmt.Fprintf(d.stderr, "the last errors the servers logged:\n%s", log)
	}
	return exitFailed
}
