package main

import (
	"path"
	"time"

	"github.com/etcdjoin/etcdjoin/etcdtest"
)

const (
	writers = 2
	before  = 3 * time.Second // how long the writers run before the join
	after   = 3 * time.Second // how long they continue after the new member serves

	smallKeys    = "1.6 million small keys"
	longestStall = "longest write stall"
	failedWrites = "writes that failed"
)

func runWrites(b *bench) {
	c := b.startToReuse(1)
	c.PutSmall(1_600_000)
	b.underWrites(smallKeys, c, 3)
}

func runThree(b *bench) {
	c := b.startToReuse(3)
	c.PutMiB(64)
	c.PutIndex(snapshotIndex)
	b.underWrites("3 to 4 members, 64 MiB", c, 3)
}

func (b *bench) underWrites(scenario string, c *etcdtest.Cluster, rounds int) {
	for range b.rounds(1, rounds) {
		for _, w := range []method{none, ours, kubeadm, safe, old} {
			b.joinUnderWrites(scenario, w, c)
		}
	}
}

// joinUnderWrites measures the effect of a join on writers. It waits for pending writes at
// the end, because they may have the longest stalls.
func (b *bench) joinUnderWrites(scenario string, w method, c *etcdtest.Cluster) {
	s := b.newJoiner(c)
	load := c.Writers(writers)
	time.Sleep(before)
	b.join(scenario, w, c, s)
	time.Sleep(after)
	writes := load.History()
	stall, failed := stalled(writes, before-time.Second)
	b.report.add(scenario, longestStall, "ms", w, ms(stall))
	b.report.add(scenario, failedWrites, "", w, float64(failed))
	b.report.trace(scenario, w, latencies(writes, before))
	b.leave(c, s)
}

// stalled returns the longest time between two acknowledgements of one writer, and the number
// of failed writes, after a given time.
func stalled(writes []etcdtest.Write, from time.Duration) (longest time.Duration, failed int) {
	last := map[string]time.Duration{} // the last acknowledgement of each writer
	for _, w := range writes {
		writer := path.Dir(w.Key)
		if w.End >= from {
			longest = max(longest, w.End-last[writer])
		}
		if w.Err == nil {
			last[writer] = w.End
		} else if w.End >= from {
			failed++
		}
	}
	return longest, failed
}

// A Latency is the slowest write that began in one tenth of a second, counted from the
// call of the join.
type Latency struct {
	Second float64 `json:"second"`
	Ms     float64 `json:"ms"`
}

func latencies(writes []etcdtest.Write, call time.Duration) []Latency {
	const step = 100 * time.Millisecond
	var slowest []Latency
	for _, w := range writes {
		at := (w.Begin.Truncate(step) - call).Seconds()
		if n := len(slowest); n == 0 || slowest[n-1].Second < at {
			slowest = append(slowest, Latency{Second: at})
		}
		last := &slowest[len(slowest)-1]
		last.Ms = max(last.Ms, ms(w.End-w.Begin))
	}
	return slowest
}
