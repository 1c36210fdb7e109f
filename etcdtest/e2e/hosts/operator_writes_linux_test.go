package hosts_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
)

const writeInterval = 100 * time.Millisecond

// dialPods returns a client that connects to the pods by their names, from outside the node.
func (h *host) dialPods(ordinals ...int) *clientv3.Client {
	pair := keyPair{cert: h.read(operatorDir + "/tls/etcd-operator.crt"), key: h.read(operatorDir + "/tls/etcd-operator.key")}
	config := clientv3.Config{
		TLS:    &tls.Config{RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{h.site.ca.parse(pair)}},
		Logger: zap.NewNop(), DialKeepAliveTime: 10 * time.Second, DialKeepAliveTimeout: 5 * time.Second,
		DialOptions: []grpc.DialOption{
			grpc.WithContextDialer(dialPod),
			grpc.WithConnectParams(grpc.ConnectParams{Backoff: backoff.Config{BaseDelay: time.Second, Multiplier: 1, MaxDelay: time.Second}, MinConnectTimeout: 3 * time.Second}),
		},
	}
	require.True(h.t, config.TLS.RootCAs.AppendCertsFromPEM([]byte(h.read(operatorDir+"/tls/ca.crt"))))
	for _, ordinal := range ordinals {
		config.Endpoints = append(config.Endpoints, fmt.Sprintf("https://etcd-%d.etcd.etcd.svc:2379", ordinal))
	}
	client, err := clientv3.New(config)
	require.NoError(h.t, err)
	return client
}

func dialPod(ctx context.Context, address string) (net.Conn, error) {
	resolver := &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, uncachedDNS)
	}}
	dialer := net.Dialer{Resolver: resolver}
	return dialer.DialContext(ctx, "tcp4", strings.Replace(address, ".svc:", ".svc.cluster.local.:", 1))
}

// podWriter starts a write at each interval, even if earlier ones are pending. So a pause is
// independent of the client's timeout.
type podWriter struct {
	client atomic.Pointer[clientv3.Client]

	mu      sync.Mutex
	keys    []string  // of the acknowledged writes
	last    time.Time // of the last acknowledgement
	longest time.Duration
}

func (h *host) startPodWriter() *podWriter {
	w := &podWriter{last: time.Now()}
	w.client.Store(h.dialPods(0, 1, 2))
	var writes sync.WaitGroup
	writes.Go(func() {
		defer func() { w.client.Load().Close() }()
		for n := 0; h.t.Context().Err() == nil; n++ {
			writes.Go(func() { w.write(h.t.Context(), fmt.Sprint(keyPrefix, n)) })
			time.Sleep(writeInterval)
		}
	})
	h.t.Cleanup(writes.Wait)
	return w
}

// reloadWriterCertificates replaces the writer's client, which has read its files only once.
func (c operated) reloadWriterCertificates() { c.writer.client.Swap(c.dialPods(0, 1, 2)).Close() }

func (w *podWriter) write(ctx context.Context, key string) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	if _, err := w.client.Load().Put(ctx, key, ""); err != nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.keys = append(w.keys, key)
	w.longest = max(w.longest, time.Since(w.last))
	w.last = time.Now()
}

func (w *podWriter) acknowledged() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.keys)
}

// takePause returns the longest time without an acknowledgement since its last call.
func (w *podWriter) takePause() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	pause := max(w.longest, time.Since(w.last))
	w.longest = 0
	return pause
}
