package kit

import (
	"context"
	"io"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/etcdtest"
)

// Balancer is a TCP load balancer, like a Service of Kubernetes. It gives each connection to its next server.
type Balancer struct {
	URL string

	mu      sync.Mutex
	servers []*etcdtest.Server
	next    int
}

// NewBalancer returns a balancer without servers. Its URL has the given scheme.
func NewBalancer(t *testing.T, scheme string) *Balancer {
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	b := &Balancer{URL: scheme + "://" + listener.Addr().String()}
	go func() {
		for front, err := listener.Accept(); err == nil; front, err = listener.Accept() {
			go b.forward(t.Context(), front)
		}
	}()
	return b
}

// LeadTo sets the servers for new connections, which begin with the first one.
func (b *Balancer) LeadTo(servers ...*etcdtest.Server) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.servers, b.next = servers, 0
}

// Only lets the members advertise the balancer, after a URL of their own that refuses this host.
func (b *Balancer) Only(t *testing.T) etcdtest.ServerOption {
	return etcdtest.WithClientURLs(func(own string) []string {
		link := etcdtest.NewLink(t, own)
		link.Refuse()
		return []string{link.URL(), b.URL}
	})
}

// nextAddress returns the address for a new connection; "" if there is no server.
func (b *Balancer) nextAddress() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.servers) == 0 {
		return ""
	}
	_, address, _ := strings.Cut(b.servers[b.next%len(b.servers)].ClientURL, "://")
	b.next++
	return address
}

func (b *Balancer) forward(ctx context.Context, front net.Conn) {
	defer front.Close()
	back, err := new(net.Dialer).DialContext(ctx, "tcp", b.nextAddress())
	if err != nil {
		return
	}
	defer back.Close()
	go func() {
		_, _ = io.Copy(back, front)
		_ = back.Close()
	}()
	_, _ = io.Copy(front, back)
}
