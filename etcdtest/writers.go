package etcdtest

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	// writeTimeout bounds one write. It is longer than etcd's own limit of 7 s, so
	// that a write that stalls and then succeeds counts as a stall.
	writeTimeout = 10 * time.Second
	// failurePause keeps writers from spinning while all servers are unreachable.
	failurePause = 10 * time.Millisecond
	// readPage is the number of keys that Check reads per request.
	readPage = 10_000
)

// Writers are clients that write to the voters all the time, each key once, and
// remember what was acknowledged.
type Writers struct {
	c      *Cluster
	to     []*Server
	prefix string
	began  time.Time
	pause  time.Duration
	ctx    context.Context // cancelled when the test ends
	stop   chan struct{}
	once   sync.Once
	wg     sync.WaitGroup
	done   [][]Write // one slice per writer, owned by that writer until it ends
}

// A Write is one write of the [Writers], as the client saw it. A write with an error may still have
// been applied.
type Write struct {
	Key        string
	Begin, End time.Duration // since the writers started
	Err        error
}

// A WriteReport summarises the results of the writes.
type WriteReport struct {
	Acknowledged int
	Failed       int // returned an error; may still have been applied
	Lost         int // acknowledged but missing
	// LongestStall is the longest time any one writer went without an
	// acknowledgement, from its start to its last write.
	LongestStall time.Duration
}

// String formats the report as one line.
func (r WriteReport) String() string {
	return fmt.Sprintf("%d writes acknowledged, %d failed, %d lost, longest stall %v",
		r.Acknowledged, r.Failed, r.Lost, r.LongestStall.Round(time.Millisecond))
}

// Writers starts n clients that write continuously to the cluster's initial voters, until
// [Writers.Stop] or the end of the test.
func (c *Cluster) Writers(n int) *Writers {
	c.tb.Helper()
	return c.WritersEvery(n, 0)
}

// WritersEvery is like [Cluster.Writers] with a pause after each write, to reduce the load on the
// machine.
func (c *Cluster) WritersEvery(n int, pause time.Duration) *Writers {
	c.tb.Helper()
	return c.WritersTo(n, pause, c.voters...)
}

// WritersTo is like [Cluster.WritersEvery] but writes to the given servers, which may be started
// later. Use it if the test replaces members.
func (c *Cluster) WritersTo(n int, pause time.Duration, servers ...*Server) *Writers {
	c.tb.Helper()
	if n < 0 {
		c.tb.Fatalf("etcdtest: cannot start %d writers: the number must not be negative", n)
	}
	// Do not use tb.Context, because it ends before the test's cleanups run.
	ctx, cancel := context.WithCancel(context.Background())
	w := &Writers{
		c: c, to: servers, ctx: ctx, prefix: "etcdtest/writers/" + rand.Text() + "/",
		began: time.Now(), pause: pause,
		stop: make(chan struct{}), done: make([][]Write, n),
	}
	for i := range n {
		cli := c.ClientFor(servers...)
		w.wg.Go(func() { w.write(i, cli) })
	}
	c.tb.Cleanup(func() { // runs before the cluster's cleanup, which was registered earlier
		cancel()
		w.Stop()
	})
	return w
}

func (w *Writers) write(i int, cli *clientv3.Client) {
	defer cli.Close()
	for n := 0; ; n++ {
		op := w.put(cli, w.key(i, n))
		w.done[i] = append(w.done[i], op)
		pause := w.pause
		if op.Err != nil {
			pause = max(pause, failurePause)
		}
		if w.stopped(pause) {
			return
		}
	}
}

func (w *Writers) put(cli *clientv3.Client, key string) Write {
	ctx, cancel := context.WithTimeout(w.ctx, writeTimeout)
	defer cancel()
	op := Write{Key: key, Begin: time.Since(w.began)}
	_, op.Err = cli.Put(ctx, key, "v")
	op.End = time.Since(w.began)
	return op
}

func (w *Writers) key(writer, n int) string { return fmt.Sprintf("%s%03d/%d", w.prefix, writer, n) }

// stopped waits for d and reports whether the writers must stop.
func (w *Writers) stopped(d time.Duration) bool {
	if d == 0 {
		select {
		case <-w.stop:
			return true
		default:
			return false
		}
	}
	select {
	case <-w.stop:
		return true
	case <-time.After(d):
		return false
	}
}

// Stop ends the writers and returns when the last write was answered, which
// takes ten seconds at most. It may be called again.
func (w *Writers) Stop() {
	w.once.Do(func() { close(w.stop) })
	w.wg.Wait()
}

// History returns the writes of all writers, sorted by start time. It stops
// the writers.
func (w *Writers) History() []Write {
	w.Stop()
	all := slices.Concat(w.done...)
	slices.SortStableFunc(all, func(a, b Write) int { return int(a.Begin - b.Begin) })
	return all
}

// Check stops the writers and reads their keys back with linearizable reads. It returns an error if
// the read fails or acknowledged writes are lost. The report then has the counts known so far.
func (w *Writers) Check(ctx context.Context) (WriteReport, error) {
	w.Stop()
	var r WriteReport
	for _, ops := range w.done {
		r.add(ops)
	}
	found, err := w.found(ctx)
	if err != nil {
		return r, fmt.Errorf("etcdtest: read back what was written: %w", err)
	}
	var lost []string
	for _, op := range w.History() {
		if _, ok := found[op.Key]; op.Err == nil && !ok {
			lost = append(lost, op.Key)
		}
	}
	if r.Lost = len(lost); r.Lost > 0 {
		return r, fmt.Errorf("etcdtest: %d acknowledged writes are lost, the first is %s", r.Lost, lost[0])
	}
	return r, nil
}

// add counts the writes of one writer.
func (r *WriteReport) add(ops []Write) {
	var last time.Duration
	for _, op := range ops {
		r.LongestStall = max(r.LongestStall, op.End-last)
		if op.Err != nil {
			r.Failed++
			continue
		}
		r.Acknowledged++
		last = op.End
	}
}

// found returns the writers' keys that exist in the cluster.
func (w *Writers) found(ctx context.Context) (map[string]struct{}, error) {
	found := map[string]struct{}{}
	cli := w.c.ClientFor(w.to...)
	defer cli.Close()
	from, end := w.prefix, clientv3.GetPrefixRangeEnd(w.prefix)
	for {
		var resp *clientv3.GetResponse
		err := poll(ctx, func(ctx context.Context) (err error) {
			resp, err = cli.Get(ctx, from, clientv3.WithRange(end), clientv3.WithKeysOnly(), clientv3.WithLimit(readPage))
			return err
		})
		if err != nil {
			return nil, err
		}
		for _, kv := range resp.Kvs {
			found[string(kv.Key)] = struct{}{}
		}
		if !resp.More {
			return found, nil
		}
		from = string(resp.Kvs[len(resp.Kvs)-1].Key) + "\x00"
	}
}
