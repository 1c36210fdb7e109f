package cluster_test

import (
	"context"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// The member's host name is reachable only through the tunnel.
func TestPeerRequestsUseCustomDialerOrTransport(t *testing.T) {
	member, _ := listen(t, map[string]http.HandlerFunc{readPath: respond(http.StatusOK, "c1", "false")})
	member.peer = "3.6.16"
	var dialled atomic.Int64
	tunnel := func(ctx context.Context, network, _ string) (net.Conn, error) {
		dialled.Add(1)
		return (&net.Dialer{}).DialContext(ctx, network, member.server.Listener.Addr().String())
	}
	transport := &http.Transport{DialContext: tunnel}
	defer transport.CloseIdleConnections()
	for name, cfg := range map[string]cluster.ClientConfig{
		"a dialer":                              {Dialer: tunnel},
		"a transport":                           {Transport: transport},
		"a transport without httptrace support": {Transport: opaque{transport}},
	} {
		t.Run(name, func(t *testing.T) {
			transport.CloseIdleConnections()
			before := dialled.Load()
			e := clientOf(t, cfg, deadURL(t))
			target := cluster.Target{ID: 9, PeerURLs: []string{"http://member-9.nowhere.invalid:2380"}}
			l, err := e.PeerMembers(within(t, time.Minute), target)
			require.NoError(t, err)
			assert.EqualValues(t, 0xc1, l.ClusterID)
			r, err := e.Read(within(t, time.Minute), target) // the read that precedes a promotion
			require.NoError(t, err)
			assert.Equal(t, "peer", r.Way)
			assert.Greater(t, dialled.Load(), before)
		})
	}
}

// opaque is a custom transport without httptrace support.
type opaque struct{ http.RoundTripper }

func (o opaque) RoundTrip(r *http.Request) (*http.Response, error) {
	return o.RoundTripper.RoundTrip(r.Clone(context.Background()))
}

// The server closes every connection, so the client uses the Dialer to probe for TLS.
func TestCallReturnsAtDeadlineEvenIfDialerIgnoresContext(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			conn.Close()
		}
	}()
	dials, end := make(chan struct{}, 100), make(chan struct{})
	defer close(end)
	e := clientOf(t, cluster.ClientConfig{Dialer: func(context.Context, string, string) (net.Conn, error) {
		dials <- struct{}{}
		<-end
		return nil, net.ErrClosed
	}}, "http://"+l.Addr().String())
	ended := make(chan error, 1)
	go func() {
		var err error
		for _, d := range cluster.Patience {
			if _, err = e.List(within(t, d), callerEndpoints); len(dials) > 0 {
				break
			}
		}
		ended <- err
	}()
	select {
	case err := <-ended:
		require.Error(t, err)
		assert.NotEmpty(t, dials, "%v", err)
	case <-time.After(time.Minute):
		t.Fatal("List is still blocked by the Dialer after a minute")
	}
}
