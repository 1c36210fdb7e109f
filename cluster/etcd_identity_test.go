package cluster_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// peer returns a handler that sends a fixed response with the headers of a peer port.
func peer(status int, text, version, clusterID string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("X-Server-Version", version)
		w.Header().Set("X-Etcd-Cluster-ID", clusterID)
		w.WriteHeader(status)
		_, _ = io.WriteString(w, text)
	}
}

func TestIdentityCheckDistinguishesExpectedMemberFromOtherServers(t *testing.T) {
	const identityPath = "/raft/stream/message/9"
	confirmed := peer(404, "error sender not found\n", "3.6.16", "c1")
	listed := respond(200, "c1", `[{"id":1},{"id":9}]`)
	for name, tc := range map[string]struct {
		answer, list http.HandlerFunc // a nil handler responds 404, like a web server
		want         cluster.Identity
		wantErr      error
	}{
		"the member":                            {confirmed, listed, cluster.ExpectedMember, nil},
		"member list lacks the member":          {confirmed, respond(200, "c1", `[{"id":1}]`), cluster.IdentityUnknown, nil},
		"member list is not JSON":               {confirmed, respond(200, "c1", `<html>`), cluster.IdentityUnknown, nil},
		"member list returns 404":               {confirmed, nil, cluster.IdentityUnknown, nil},
		"expected text without version header":  {peer(404, "error sender not found", "", "c1"), listed, cluster.IdentityUnknown, nil},
		"expected text without cluster ID":      {peer(404, "error sender not found", "3.6.16", ""), listed, cluster.IdentityUnknown, nil},
		"expected text with status 200":         {peer(200, "error sender not found", "3.6.16", "c1"), listed, cluster.IdentityUnknown, nil},
		"other text with status 404":            {peer(404, "invalid path", "3.6.16", "c1"), listed, cluster.IdentityUnknown, nil},
		"member list with status 500":           {confirmed, respond(500, "c1", `[{"id":9}]`), cluster.IdentityUnknown, nil},
		"status 410 without cluster ID":         {peer(410, "gone", "3.6.16", ""), listed, cluster.IdentityUnknown, nil},
		"expected text from a web server":       {peer(404, "error sender not found", "", ""), listed, cluster.NoEtcd, cluster.ErrWrongServer},
		"expected text from another cluster":    {peer(404, "error sender not found", "3.6.16", "bad"), listed, cluster.AnotherCluster, cluster.ErrWrongCluster},
		"another member":                        {peer(412, "to field mismatch", "3.6.16", "c1"), listed, cluster.AnotherMember, cluster.ErrWrongServer},
		"another cluster":                       {peer(412, "cluster ID mismatch", "3.6.16", "bad"), listed, cluster.AnotherCluster, cluster.ErrWrongCluster},
		"unparsable cluster ID":                 {peer(412, "cluster ID mismatch", "3.6.16", "elephant"), listed, cluster.AnotherCluster, cluster.ErrWrongCluster},
		"incompatible version":                  {peer(412, "incompatible version", "3.6.16", "c1"), listed, cluster.IdentityUnknown, nil},
		"member was removed":                    {peer(410, "removed member", "3.6.16", "c1"), listed, cluster.WasRemoved, nil},
		"web server returns 410":                {peer(410, "gone", "", ""), listed, cluster.NoEtcd, cluster.ErrWrongServer},
		"web server returns 404":                {nil, nil, cluster.NoEtcd, cluster.ErrWrongServer},
		"web server returns 200 for every path": {respond(200, "", "it works"), respond(200, "", "it works"), cluster.NoEtcd, cluster.ErrWrongServer},
		"web server returns 403":                {respond(403, "", ""), nil, cluster.NoEtcd, cluster.ErrWrongServer},
		"web server returns 500":                {respond(500, "", ""), nil, cluster.NoEtcd, cluster.ErrWrongServer},
		"a redirect, to the member itself": {func(w http.ResponseWriter, r *http.Request) {
			http.Redirect(w, r, "/members", http.StatusMovedPermanently)
		}, listed, cluster.NoEtcd, cluster.ErrWrongServer},
	} {
		t.Run(name, func(t *testing.T) {
			handlers := map[string]http.HandlerFunc{}
			for path, h := range map[string]http.HandlerFunc{identityPath: tc.answer, "/members": tc.list} {
				if h != nil {
					handlers[path] = h
				}
			}
			_, url := listen(t, handlers)
			identity, err := clientOf(t, cluster.ClientConfig{}, deadURL(t)).Who(within(t, time.Minute), url, 0xc1, 9)
			require.NoError(t, err)
			assert.Equal(t, tc.want, identity.Identity)
			assert.Equal(t, url, identity.URL)
			if tc.want == cluster.ExpectedMember {
				assert.NoError(t, identity.Err(0xc1, 9))
				assert.NotEmpty(t, identity.Conn)
				return
			}
			require.Error(t, identity.Err(0xc1, 9))
			if tc.wantErr != nil {
				assert.ErrorIs(t, identity.Err(0xc1, 9), tc.wantErr)
			}
		})
	}
}

// The identity check requests a raft stream. With another member's ID, the request would take over that
// member's stream. With X-PeerURLs, the server would dial those URLs.
func TestIdentityCheckUsesMembersOwnIDAndOmitsPeerURLs(t *testing.T) {
	var mu sync.Mutex
	var got []*http.Request
	url := serveHTTP(t, func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		got = append(got, r)
		peer(412, "to field mismatch", "3.6.16", "c1")(w, r)
	})
	_, err := clientOf(t, cluster.ClientConfig{}, deadURL(t)).Who(within(t, time.Minute), url, 0xc1, 0x1f)
	require.NoError(t, err)
	require.Len(t, got, 1)
	assert.Equal(t, "/raft/stream/message/1f", got[0].URL.Path)
	for name, want := range map[string]string{"X-Raft-To": "1f", "X-Server-From": "1f", "X-Etcd-Cluster-ID": "c1", "X-PeerURLs": ""} {
		assert.Equal(t, want, got[0].Header.Get(name), name)
	}
}

// A new connection may lead to another server, so it must get a new Conn value.
func TestIdentityCheckAndReadShareConnection(t *testing.T) {
	p, url := listen(t, map[string]http.HandlerFunc{readPath: respond(200, "c1", "false")})
	p.peer = "3.6.16"
	e := clientOf(t, cluster.ClientConfig{}, deadURL(t))
	checkAndRead := func() (identity cluster.Answer, read cluster.ReadAnswer) {
		identity, err := e.Who(within(t, time.Minute), url, 0xc1, 9)
		require.NoError(t, err)
		read, err = e.Read(within(t, time.Minute), cluster.Target{ClusterID: 0xc1, ID: 9, PeerURLs: []string{url}})
		require.NoError(t, err)
		return identity, read
	}
	one, read := checkAndRead()
	assert.Equal(t, one.Conn, read.Conn)
	two, read := checkAndRead()
	assert.Equal(t, one.Conn, two.Conn)
	assert.Equal(t, one.Conn, read.Conn)
	p.server.CloseClientConnections()
	three, read := checkAndRead()
	assert.NotEqual(t, one.Conn, three.Conn)
	assert.Equal(t, three.Conn, read.Conn)
}

// Each identity check causes a warning in the server's log.
func TestReadChecksIdentityOncePerConnection(t *testing.T) {
	p, url := listen(t, map[string]http.HandlerFunc{readPath: respond(500, "c1", "etcdserver: leader changed")})
	p.peer = "3.6.16"
	e := clientOf(t, cluster.ClientConfig{}, deadURL(t))
	read := func() {
		_, err := e.Read(within(t, time.Minute), cluster.Target{ClusterID: 0xc1, ID: 9, PeerURLs: []string{url}})
		assert.True(t, isUnready(err), "%v", err)
	}
	for range 5 {
		read()
	}
	assert.Equal(t, identityPaths, p.got()[:2], "the identity check must precede the first read")
	p.server.CloseClientConnections()
	read()
	_, err := e.PeerMembers(within(t, time.Minute), cluster.Target{ClusterID: 0xc1, ID: 9, PeerURLs: []string{url}})
	require.NoError(t, err)
	p.mu.Lock()
	defer p.mu.Unlock()
	assert.GreaterOrEqual(t, len(p.identityChecks), 2, "number of connections")
	for at, times := range p.identityChecks {
		assert.Equal(t, 1, times, "the connection from %s must have exactly one identity check", at)
	}
}

// readAfterBadGateway reads twice through member 1. Its proxy returns 502 at first, and then leads to the server with this ID.
func readAfterBadGateway(t *testing.T, id string) error {
	var up atomic.Bool
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case !up.Load():
			w.WriteHeader(http.StatusBadGateway)
		case r.URL.Path == "/metrics":
			_, _ = io.WriteString(w, `etcd_server_id{server_id="`+id+`"} 1`+"\n")
		default:
			_, _ = io.WriteString(w, `{"health":"true"}`)
		}
	}))
	defer proxy.Close()
	client := clientOf(t, cluster.ClientConfig{SkipPeer: true}, deadURL(t))
	target := cluster.Target{ID: 1, MetricsURL: proxy.URL}
	_, err := client.Read(t.Context(), target)
	require.Error(t, err)
	up.Store(true)
	_, err = client.Read(t.Context(), target)
	return err
}

func TestReadSucceedsAfterBadGatewayOnSameConnection(t *testing.T) {
	assert.NoError(t, readAfterBadGateway(t, "1"))
}

func TestOtherMemberAfterBadGatewayIsRefused(t *testing.T) {
	assert.ErrorIs(t, readAfterBadGateway(t, "2"), cluster.ErrWrongServer)
}

func atPeerURLs(id cluster.ID, urls ...string) cluster.Target {
	return cluster.Target{ClusterID: clusterID, ID: id, PeerURLs: urls}
}

func TestReadSucceedsOnlyAfterMemberHasTakenOverMetricsPortOfOtherServer(t *testing.T) {
	var current atomic.Pointer[port]
	address := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { current.Load().ServeHTTP(w, r) }))
	defer address.Close()
	client := clientOf(t, cluster.ClientConfig{SkipPeer: true}, deadURL(t))
	readFrom := func(id string) error {
		current.Store(&port{id: id, handlers: map[string]http.HandlerFunc{healthPath: respond(http.StatusOK, "", healthy)}})
		_, err := client.Read(within(t, time.Minute), cluster.Target{ID: 9, MetricsURL: address.URL})
		return err
	}
	require.ErrorIs(t, readFrom("1"), cluster.ErrWrongServer)
	require.ErrorIs(t, readFrom("1"), cluster.ErrWrongServer)
	assert.NoError(t, readFrom("9"))
}

func TestIdentityCheckOfOneMemberDoesNotCoverAnother(t *testing.T) {
	p, url := listen(t, map[string]http.HandlerFunc{readPath: respond(200, "c1", "false")})
	p.peer = "3.6.16"
	e := clientOf(t, cluster.ClientConfig{}, deadURL(t))
	_, err := e.Read(within(t, time.Minute), atPeerURLs(9, url))
	require.NoError(t, err)
	_, err = e.Read(within(t, time.Minute), atPeerURLs(1, url))
	assert.ErrorIs(t, err, cluster.ErrWrongServer)
}

// Behind a load balancer, each connection may lead to another server.
func TestResponseOnOtherConnectionThanIdentityCheckIsRefused(t *testing.T) {
	closingAfter := func(path string) cluster.Target {
		p := &port{peer: "3.6.16", handlers: map[string]http.HandlerFunc{readPath: respond(200, "c1", "false")}}
		return atPeerURLs(9, serveHTTP(t, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == path {
				w.Header().Set("Connection", "close")
			}
			p.ServeHTTP(w, r)
		}))
	}
	e := clientOf(t, cluster.ClientConfig{}, deadURL(t))
	_, err := e.PeerMembers(within(t, time.Minute), closingAfter(identityPaths[0]))
	assert.ErrorContains(t, err, "closes the connection")
	_, err = e.Read(within(t, time.Minute), closingAfter(identityPaths[1]))
	assert.ErrorContains(t, err, "closes the connection")
}

// handlerTransport passes requests to a handler, without a connection.
type handlerTransport struct{ http.Handler }

func (h handlerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w.Result(), nil
}

func TestIdentityIsCheckedBeforeEachReadIfTransportHidesConnections(t *testing.T) {
	p := &port{id: "9", handlers: map[string]http.HandlerFunc{healthPath: respond(200, "", healthy)}}
	e := clientOf(t, cluster.ClientConfig{SkipPeer: true, Transport: handlerTransport{p}}, deadURL(t))
	target := cluster.Target{ID: 9, MetricsURL: deadURL(t)}
	_, err := e.Read(t.Context(), target)
	require.NoError(t, err)
	p.id = "1"
	_, err = e.Read(t.Context(), target)
	assert.ErrorIs(t, err, cluster.ErrWrongServer)
}
