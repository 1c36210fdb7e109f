package ask

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/carry"
)

func listenOnLoopback(t *testing.T, address string) net.Listener {
	listener, err := net.Listen("tcp", address)
	require.NoError(t, err)
	t.Cleanup(func() { listener.Close() })
	return listener
}

func freeLoopbackAddress(t *testing.T) string {
	listener := listenOnLoopback(t, "127.0.0.1:0")
	defer listener.Close()
	return listener.Addr().String()
}

// proxyTo returns an address at which each connection results in one to target. relay copies the data.
func proxyTo(t *testing.T, target string, relay func(to, from net.Conn)) string {
	listener := listenOnLoopback(t, "127.0.0.1:0")
	go func() {
		for from, err := listener.Accept(); err == nil; from, err = listener.Accept() {
			if to, err := net.Dial("tcp", target); err == nil {
				relay(to, from)
				to.Close()
			}
			from.Close()
		}
	}()
	return listener.Addr().String()
}

func TestConnectionArrivesOnlyIfItsDataIsForwardedToThisHost(t *testing.T) {
	forward := func(to, from net.Conn) { io.Copy(to, from) }
	for name, tc := range map[string]struct {
		target func(t *testing.T, local string) string
		want   bool
	}{
		"the same port":    {func(_ *testing.T, local string) string { return local }, true},
		"a forwarded port": {func(t *testing.T, local string) string { return proxyTo(t, local, forward) }, true},
		"a closed port":    {func(t *testing.T, _ string) string { return freeLoopbackAddress(t) }, false},
		"another server": {func(t *testing.T, _ string) string {
			server := httptest.NewServer(http.NotFoundHandler())
			t.Cleanup(server.Close)
			return server.Listener.Addr().String()
		}, false},
		"another member that dials this host": {func(t *testing.T, local string) string {
			return proxyTo(t, local, func(to, _ net.Conn) {
				io.WriteString(to, "GET /raft/probing HTTP/1.1\r\nHost: voter\r\n\r\n")
				io.Copy(io.Discard, to)
			})
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			local, inUse := freeLoopbackAddress(t), listenOnLoopback(t, "127.0.0.1:0").Addr().String()
			assert.Equal(t, tc.want, arrives(t.Context(), tc.target(t, local), []string{inUse, local}))
			listenOnLoopback(t, local) // etcd needs the port next
		})
	}
}

func TestCheckOfServerThatNeverRespondsEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	assert.False(t, arrives(ctx, listenOnLoopback(t, "127.0.0.1:0").Addr().String(), []string{"127.0.0.1:0"}))
}

func TestURLIsTriedOnceAndNotWhileEtcdStarts(t *testing.T) {
	a, lookups := &Cluster{Reach: cluster.Reach{EndpointTimeout: time.Minute}}, 0
	carry.Set(&a.Reach, carry.Network{Lookup: func(context.Context, string) ([]string, error) {
		lookups++
		return nil, &net.DNSError{IsNotFound: true}
	}})
	for _, call := range []struct {
		mayListen bool
		lookups   int
	}{{false, 0}, {true, 1}, {true, 1}} {
		assert.Empty(t, a.Forwarded(t.Context(), []string{"http://new.example:2380"}, nil, call.mayListen))
		assert.Equal(t, call.lookups, lookups)
	}
}
