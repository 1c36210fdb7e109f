package cluster

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// A member may dial any address of a host name, so Ask must find a server at any of them.
func TestAskProbesEveryAddressOfHostname(t *testing.T) {
	for name, first := range map[string]func(t *testing.T, l net.Listener){
		"first address refuses connections": func(_ *testing.T, l net.Listener) { _ = l.Close() },
		"first address hangs":               func(t *testing.T, l net.Listener) { t.Cleanup(func() { _ = l.Close() }) },
		"first address is a load balancer":  func(t *testing.T, l net.Listener) { serveStatus(t, l, http.StatusServiceUnavailable) },
	} {
		t.Run(name, func(t *testing.T) {
			at, err := net.Listen("tcp", "127.0.0.1:0")
			require.NoError(t, err)
			_, port, err := net.SplitHostPort(at.Addr().String())
			require.NoError(t, err)
			other, err := net.Listen("tcp", net.JoinHostPort("127.0.0.2", port))
			if err != nil {
				t.Skipf("this host has one loopback address: %v", err)
			}
			first(t, at)
			serveStatus(t, other, http.StatusForbidden)
			c, err := clientv3.New(clientv3.Config{Endpoints: []string{"http://127.0.0.1:1"}})
			require.NoError(t, err)
			t.Cleanup(func() { _ = c.Close() })
			e := NewClient(c, ClientConfig{})
			e.lookup = func(context.Context, string) ([]string, error) { return []string{"127.0.0.1", "127.0.0.2"}, nil }
			var replies []Reply
			for _, d := range Patience {
				ctx, cancel := context.WithTimeout(t.Context(), d)
				replies, err = e.Ask(ctx, "http://etcd.example:"+port)
				cancel()
				if slices.Contains(replies, Reply{Status: http.StatusForbidden}) {
					break
				}
			}
			require.NoError(t, err)
			assert.Contains(t, replies, Reply{Status: http.StatusForbidden})
		})
	}
}

// serveStatus responds to every request on l with this HTTP status.
func serveStatus(t *testing.T, l net.Listener, status int) {
	t.Helper()
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }))
	_ = s.Listener.Close()
	s.Listener = l
	s.Start()
	t.Cleanup(s.Close)
}

// The peer URL is valid only at the end of the tunnel. On this host, another server has that address.
func TestAskUsesDialerEvenIfHostnameHasSeveralAddresses(t *testing.T) {
	local := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(local.Close)
	errTunnel := errors.New("the tunnel is closed")
	tunnel := func(context.Context, string, string) (net.Conn, error) { return nil, errTunnel }
	e := NewClient(unconnected(t, clientv3.Config{Endpoints: []string{local.URL}}), ClientConfig{Dialer: tunnel})
	e.lookup = func(context.Context, string) ([]string, error) { return []string{"127.0.0.1", "127.0.0.1"}, nil }
	_, err := e.Ask(t.Context(), local.URL)
	assert.ErrorIs(t, err, errTunnel)
}
