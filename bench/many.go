package main

import (
	"context"
	"fmt"
	"runtime"
	"sync"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

const (
	memoryEach     = "memory of each"
	goroutinesEach = "goroutines of each"

	startInterval = 5 * time.Millisecond // starting all joins at once would overload the machine
)

func runMany(b *bench) {
	for _, n := range []int{100, 1000} {
		b.apart(func(b *bench) { b.joinMany(n) })
	}
}

// joinMany measures n joins that wait because an unstarted learner fills etcd's learner limit.
func (b *bench) joinMany(n int) {
	c := b.start(1)
	c.AddLearner(c.NewServer("holder"))
	client := cluster.NewClient(c.Client(), cluster.ClientConfig{})
	defer client.Close()
	heap, goroutines := footprint()

	ctx, cancel := context.WithTimeout(b.Context(), time.Minute)
	var all sync.WaitGroup
	defer all.Wait()
	defer cancel()
	waiting := make(chan error, 2*n)
	for i := range n {
		j, err := learner.NewJoiner(client, fmt.Sprintf("joiner-%d", i), member.Config{Observe: once(member.Adding, func() { waiting <- nil })})
		b.must(err)
		all.Go(func() {
			_, err := j.Join(ctx, fmt.Sprintf("http://127.1.%d.%d:2380", i/256, i%256))
			waiting <- err // the joins end with ctx, after the measurement
		})
		time.Sleep(startInterval)
	}
	for range n {
		b.must(<-waiting)
	}
	time.Sleep(2 * time.Second) // until etcd has refused the last add
	heapNow, goroutinesNow := footprint()
	scenario := fmt.Sprintf("%d joins that wait", n)
	b.report.add(scenario, memoryEach, "KiB", ours, float64(heapNow-heap)/1024/float64(n))
	b.report.add(scenario, goroutinesEach, "", ours, float64(goroutinesNow-goroutines)/float64(n))
}

// once calls do at the first event of a kind.
func once(kind member.Kind, do func()) func(member.Event) {
	var first sync.Once
	return func(e member.Event) {
		if e.Kind == kind {
			first.Do(do)
		}
	}
}

// footprint returns the size of heap and stacks, and the number of goroutines.
func footprint() (bytes, goroutines int) {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int(m.HeapInuse + m.StackInuse), runtime.NumGoroutine()
}
