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
	memoryAtRest   = "memory of each after etcd has refused every add"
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
	adding, refused := make(chan error, 2*n), make(chan error, 2*n)
	for i := range n {
		j, err := learner.NewJoiner(client, fmt.Sprintf("joiner-%d", i), member.Config{Observe: signalStages(adding, refused)})
		b.must(err)
		all.Go(func() {
			_, err := j.Join(ctx, fmt.Sprintf("http://127.1.%d.%d:2380", i/256, i%256))
			adding <- err // the joins end with ctx, after the measurement
			refused <- err
		})
		time.Sleep(startInterval)
	}
	scenario := fmt.Sprintf("%d joins that wait", n)
	measureAfter := func(stage <-chan error, what string) (goroutinesNow int) {
		for range n {
			b.must(<-stage)
		}
		time.Sleep(2 * time.Second)
		heapNow, goroutinesNow := footprint()
		b.report.add(scenario, what, "KiB", ours, float64(heapNow-heap)/1024/float64(n))
		return goroutinesNow
	}
	// etcd drops simultaneous adds, so some joins may still wait for a response at the first measurement.
	b.report.add(scenario, goroutinesEach, "", ours, float64(measureAfter(adding, memoryEach)-goroutines)/float64(n))
	measureAfter(refused, memoryAtRest)
}

// signalStages returns an Observe hook that signals a join's first add, and its first wait for the learner slot.
func signalStages(adding, refused chan<- error) func(member.Event) {
	added, waits := sync.OnceFunc(func() { adding <- nil }), sync.OnceFunc(func() { refused <- nil })
	return func(e member.Event) {
		if e.Kind == member.Adding {
			added()
		} else if e.Kind == member.Slotted {
			waits()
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
