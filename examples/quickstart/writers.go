package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

const writePrefix = "quickstart/writes/"

// writers are clients that write each key once and record the acknowledged keys.
type writers struct {
	mu           sync.Mutex
	sent         int
	acknowledged []string
	slowest      time.Duration
}

func (w *writers) start(kv clientv3.KV) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	for range 8 {
		running.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
				_ = w.put(kv, rand.Text()) // a failed write counts as sent, but not as acknowledged
			}
		})
	}
	return func() { cancel(); running.Wait() }
}

func (w *writers) put(kv clientv3.KV, name string) error {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	key, began := writePrefix+name, time.Now()
	_, err := kv.Put(ctx, key, key)
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.sent++; w.sent > 1 { // the first write waits for the first election
		w.slowest = max(w.slowest, time.Since(began))
	}
	if err == nil {
		w.acknowledged = append(w.acknowledged, key)
	}
	return err
}

// countLost returns the number of acknowledged writes that at least one member lacks.
func (w *writers) countLost(ctx context.Context, clientURLs []string) (lost int, err error) {
	copies := map[string]int{}
	for _, url := range clientURLs {
		client, err := dial(url)
		if err != nil {
			return 0, err
		}
		defer client.Close()
		response, err := client.Get(ctx, writePrefix, clientv3.WithPrefix())
		if err != nil {
			return 0, fmt.Errorf("read from %s: %w", url, err)
		}
		for _, kv := range response.Kvs {
			copies[string(kv.Key)+"="+string(kv.Value)]++
		}
	}
	for _, key := range w.acknowledged {
		if copies[key+"="+key] < len(clientURLs) {
			lost++
		}
	}
	return lost, nil
}

func preload(ctx context.Context, kv clientv3.KV, mib int) error {
	value := string(make([]byte, 16<<10))
	for i := range mib * 64 {
		if _, err := kv.Put(ctx, fmt.Sprint("quickstart/preload/", i), value); err != nil {
			return fmt.Errorf("preload: %w", err)
		}
	}
	return nil
}

func dial(clientURL string) (*clientv3.Client, error) {
	return clientv3.New(clientv3.Config{Endpoints: []string{clientURL}, Logger: zap.NewNop()})
}
