package etcdtest

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"sync"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	preloaders = 8
	txnKeys    = 128 // etcd's limit of operations per transaction
	bigValue   = 16 << 10
)

// PutIndex makes small writes until the raft index is at least index. A joiner receives a snapshot
// instead of the log above about 5000 entries with etcd 3.6 and later, and above 100,000 with older
// releases.
func (c *Cluster) PutIndex(index uint64) {
	c.tb.Helper()
	var now uint64
	c.sendToLeader("read the raft index", nil, func(ctx context.Context, cli *clientv3.Client) error {
		status, err := cli.Status(ctx, cli.Endpoints()[0])
		if err == nil {
			now = status.RaftIndex
		}
		return err
	})
	c.preload("raise the index", int(index)-int(now), func(int) clientv3.Op {
		return clientv3.OpPut("etcdtest/index", "v")
	})
}

// PutSmall writes this many keys with one-byte values, rounded up to a multiple
// of 128. The data is small, but a joiner needs a long time to apply it.
func (c *Cluster) PutSmall(keys int) {
	c.tb.Helper()
	c.preload("put small keys", (keys+txnKeys-1)/txnKeys, func(i int) clientv3.Op {
		ops := make([]clientv3.Op, txnKeys)
		for j := range ops {
			ops[j] = clientv3.OpPut(fmt.Sprintf("etcdtest/small/%d/%d", i, j), "v")
		}
		return clientv3.OpTxn(nil, ops, nil)
	})
}

// PutMiB writes this many MiB in values of 16 KiB, so that a joiner needs a long
// time to receive the data. The values cannot be compressed.
func (c *Cluster) PutMiB(mib int) {
	c.tb.Helper()
	c.preload("put big values", mib<<20/bigValue, func(i int) clientv3.Op {
		value := make([]byte, bigValue)
		_, _ = rand.NewChaCha8([32]byte{byte(i), byte(i >> 8), byte(i >> 16)}).Read(value)
		return clientv3.OpPut(fmt.Sprintf("etcdtest/big/%d", i), string(value))
	})
}

// preload makes n writes, by several workers with a client each.
func (c *Cluster) preload(what string, n int, write func(i int) clientv3.Op) {
	c.tb.Helper()
	errs := make([]error, preloaders)
	var wg sync.WaitGroup
	for w := range preloaders {
		wg.Go(func() { errs[w] = c.puts(w, preloaders, n, write) })
	}
	wg.Wait()
	if err := cmp.Or(errs...); err != nil { // one error is enough, because all workers use the same cluster
		c.tb.Fatalf("etcdtest: %s: %v", what, err)
	}
}

// puts makes the writes i, i+step, … below n. It repeats a write if the response is lost.
func (c *Cluster) puts(i, step, n int, write func(i int) clientv3.Op) (err error) {
	for i < n && err == nil {
		err = retryWhile(c.ctx, nil, c.atLeader(func(ctx context.Context, cli *clientv3.Client) error {
			first, err := i, error(nil)
			for i < n && err == nil {
				if _, err = cli.Do(ctx, write(i)); err == nil {
					i += step
				}
			}
			if i > first {
				return nil // after progress, restart the timeout for the remaining writes
			}
			return err
		}))
	}
	return err
}
