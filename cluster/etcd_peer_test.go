package cluster_test

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// port is a fake HTTP port that records its requests.
type port struct {
	handlers       map[string]http.HandlerFunc // by path; unknown paths return 404
	peer           string                      // if set, act as the peer port of member 9 of cluster c1 with this release
	id             string                      // server ID in the metrics
	server         *httptest.Server
	mu             sync.Mutex
	requests       []string
	identityChecks map[string]int // number of identity checks per connection
}

func (p *port) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	p.record(r)
	if answer := p.handlers[r.URL.Path]; answer != nil {
		answer(w, r)
		return
	}
	switch {
	case p.peer != "" && p.serveIdentity(w, r):
		return
	case p.id != "" && r.URL.Path == "/metrics":
		fmt.Fprintf(w, "# TYPE etcd_server_id gauge\netcd_server_id{server_id=%q} 1\n", p.id)
		return
	}
	http.NotFound(w, r)
}

// serveIdentity responds to the requests of the identity check.
func (p *port) serveIdentity(w http.ResponseWriter, r *http.Request) bool {
	w.Header().Set("X-Etcd-Cluster-ID", "c1")
	w.Header().Set("X-Server-Version", p.peer)
	switch {
	case r.URL.Path == "/members":
		_, _ = io.WriteString(w, `[{"id":1},{"id":9}]`)
	case strings.HasPrefix(r.URL.Path, "/raft/stream/message/") && r.Header.Get("X-Etcd-Cluster-ID") != "c1":
		http.Error(w, "cluster ID mismatch", http.StatusPreconditionFailed)
	case r.URL.Path == "/raft/stream/message/9" && r.Header.Get("X-Raft-To") == "9":
		http.Error(w, "error sender not found", http.StatusNotFound)
	case strings.HasPrefix(r.URL.Path, "/raft/stream/message/"):
		http.Error(w, "to field mismatch", http.StatusPreconditionFailed)
	default:
		w.Header().Del("X-Etcd-Cluster-ID")
		w.Header().Del("X-Server-Version")
		return false
	}
	return true
}

func (p *port) record(r *http.Request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.identityChecks == nil {
		p.identityChecks = map[string]int{}
	}
	p.requests = append(p.requests, r.URL.RequestURI())
	p.identityChecks[r.RemoteAddr] += 0 // record the connection
	if r.URL.Path == identityPaths[0] {
		p.identityChecks[r.RemoteAddr]++
	}
}

// identityPaths are the paths that the identity check requests.
var identityPaths = []string{"/raft/stream/message/9", "/members"}

func (p *port) got() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return append([]string(nil), p.requests...)
}

func listen(t *testing.T, handlers map[string]http.HandlerFunc) (*port, string) {
	t.Helper()
	p := &port{handlers: handlers}
	p.server = httptest.NewServer(p)
	t.Cleanup(p.server.Close)
	return p, p.server.URL
}

// respond returns a handler that responds with this status, cluster ID and body.
func respond(status int, clusterID, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		if clusterID != "" {
			w.Header().Set("X-Etcd-Cluster-ID", clusterID)
		}
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	}
}

const (
	readPath   = "/downgrade/enabled"
	healthPath = "/health"
	healthy    = `{"health":"true","reason":""}`
)

func TestPeerPortReadSucceedsOnlyWithStatus200AndParsableClusterID(t *testing.T) {
	redirect := func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "/elsewhere", http.StatusFound) }
	for name, tc := range map[string]struct {
		answer  http.HandlerFunc
		want    cluster.ReadAnswer
		unready string // expected text of an Unready error
		err     string // expected text of any other error
	}{
		"read succeeds":                 {respond(200, "c1", "false"), cluster.ReadAnswer{ClusterID: 0xc1, Way: "peer"}, "", ""},
		"downgrade in progress":         {respond(200, "c1", "true\n"), cluster.ReadAnswer{ClusterID: 0xc1, Way: "peer", Downgrading: true}, "", ""},
		"other cluster ID is passed on": {respond(200, "8e9e05c52164694d", "false"), cluster.ReadAnswer{ClusterID: 0x8e9e05c52164694d, Way: "peer"}, "", ""},
		"no leader":                     {respond(500, "c1", "failed linearized read: etcdserver: no leader"), cluster.ReadAnswer{}, "etcdserver: no leader", ""},
		"timeout":                       {respond(504, "c1", "timeout"), cluster.ReadAnswer{}, "504 timeout", ""},
		"missing cluster ID":            {respond(200, "", "false"), cluster.ReadAnswer{}, "", `""`},
		"unparsable cluster ID":         {respond(200, "cluster", "false"), cluster.ReadAnswer{}, "", "cluster"},
		"a redirect is not followed":    {redirect, cluster.ReadAnswer{}, "302", ""},
	} {
		t.Run(name, func(t *testing.T) {
			p, url := listen(t, map[string]http.HandlerFunc{readPath: tc.answer, "/elsewhere": respond(200, "c1", "false")})
			_, client := listen(t, map[string]http.HandlerFunc{healthPath: respond(200, "", healthy)})
			e := clientOf(t, cluster.ClientConfig{}, deadURL(t))
			p.peer = "3.6.16"
			got, err := e.Read(within(t, time.Minute), cluster.Target{ClusterID: 0xc1, ID: 9, PeerURLs: []string{url}, ClientURLs: []string{client}})
			if err == nil {
				assert.Equal(t, url, got.URL)
				assert.NotEmpty(t, got.Conn)
				assert.Equal(t, "3.6.16", got.Version)
			}
			got.URL, got.Conn, got.Version = "", "", ""
			switch {
			case tc.unready != "":
				require.ErrorContains(t, err, tc.unready)
				assert.True(t, isUnready(err))
			case tc.err != "":
				require.ErrorContains(t, err, tc.err)
				assert.False(t, isUnready(err))
			default:
				require.NoError(t, err)
				assert.Equal(t, tc.want, got)
			}
			requests := p.got()
			for len(requests) > 2*len(identityPaths) { // each new connection repeats the identity check
				requests = requests[len(identityPaths):]
			}
			assert.Equal(t, append(slices.Clone(identityPaths), readPath), requests, "the peer port must get the identity check, then exactly one read")
		})
	}
}

// Read uses /health if the peer port has no linearizable read, as on etcd 3.4, or if SkipPeer is set.
func TestReadUsesHealthEndpointIfPeerPortReadIsUnsupportedOrSkipped(t *testing.T) {
	none := map[string]http.HandlerFunc{}
	health := func(status int, body string) map[string]http.HandlerFunc {
		return map[string]http.HandlerFunc{healthPath: respond(status, "", body)}
	}
	reads := map[string]http.HandlerFunc{readPath: respond(200, "c1", "false")}
	for name, tc := range map[string]struct {
		peer, client, metrics map[string]http.HandlerFunc // handlers of each port; nil if the port does not exist
		config                cluster.ClientConfig
		way                   string // expected port; empty if Read must fail
		unready               bool
		release, id           string // release of the peer port and ID in the metrics; default: 3.4.13 and 9
		wrong                 bool   // expect ErrWrongServer
	}{
		"3.5 without peer read":             {peer: none, client: health(200, healthy), release: "3.5.0", way: "client"},
		"4.0 without peer read":             {peer: none, client: health(200, healthy), release: "4.0.0", way: "client"},
		"unknown release without peer read": {peer: none, client: health(200, healthy), release: "elephant", way: "client"},
		"another member's client port":      {peer: none, client: health(200, healthy), id: "7", wrong: true},
		"another member's metrics port":     {peer: none, client: none, metrics: health(200, healthy), id: "7", wrong: true},
		"client port reports an invalid ID": {peer: none, client: health(200, healthy), id: "elephant", wrong: true},
		"3.4 uses the client port":          {peer: none, client: health(200, healthy), way: "client"},
		"3.4 prefers the metrics port":      {peer: none, client: none, metrics: health(200, healthy), way: "metrics"},
		"SkipPeer uses the client port":     {peer: reads, client: health(200, healthy), config: cluster.ClientConfig{SkipPeer: true}, way: "client"},
		"3.6 prefers the peer port":         {peer: reads, client: none, metrics: none, way: "peer"},
		"unhealthy with status 503":         {peer: none, client: health(503, `{"health":"false"}`), unready: true},
		"unhealthy with status 200":         {peer: none, client: health(200, `{"health":"false","reason":"RAFT NO LEADER"}`), unready: true},
		"health response is not JSON":       {peer: none, client: health(200, "ok"), unready: true},
		"health field is a boolean":         {peer: none, client: health(200, `{"health":true}`), unready: true},
		"health response is empty":          {peer: none, client: health(200, ""), unready: true},
		"health path returns 404":           {peer: none, client: none},
		"no other port is known":            {peer: none},
		"member has no URL":                 {},
	} {
		t.Run(name, func(t *testing.T) {
			target := cluster.Target{ClusterID: 0xc1, ID: 9}
			var ports []*port
			for handlers, set := range map[*map[string]http.HandlerFunc]func(url string){
				&tc.peer:    func(url string) { target.PeerURLs = []string{url} },
				&tc.client:  func(url string) { target.ClientURLs = []string{url} },
				&tc.metrics: func(url string) { target.MetricsURL = url },
			} {
				if *handlers == nil {
					continue
				}
				p, url := listen(t, *handlers)
				switch {
				case handlers == &tc.peer && tc.peer[readPath] == nil:
					p.peer = cmp.Or(tc.release, "3.4.13")
				case handlers == &tc.peer:
					p.peer = "3.6.16"
				default:
					p.id = cmp.Or(tc.id, "9")
				}
				ports = append(ports, p)
				set(url)
			}
			answer, err := clientOf(t, tc.config, deadURL(t)).Read(within(t, time.Minute), target)
			for _, p := range ports {
				for _, uri := range p.got() {
					assert.Contains(t, append(slices.Clone(identityPaths), readPath, "/metrics", "/health?exclude=NOSPACE"), uri)
					assert.False(t, tc.config.SkipPeer && (uri == readPath || slices.Contains(identityPaths, uri)), "SkipPeer forbids requests to the peer port")
				}
			}
			if tc.way != "" {
				require.NoError(t, err)
				assert.Equal(t, tc.way, answer.Way)
				return
			}
			require.Error(t, err)
			assert.Equal(t, tc.unready, isUnready(err), "%v", err)
			assert.Equal(t, tc.wrong, errors.Is(err, cluster.ErrWrongServer), "%v", err)
		})
	}
}

func isUnready(err error) bool {
	var unready *cluster.Unready
	return errors.As(err, &unready)
}

// Unready means that the member responded but could not read. A hung read lasts until the deadline, and
// a closed port fails immediately.
func TestReadOfClosedOrHungPortFailsWithErrorOtherThanUnready(t *testing.T) {
	t.Parallel()
	release := make(chan struct{})
	t.Cleanup(func() { close(release) })
	peerPort, slow := listen(t, map[string]http.HandlerFunc{readPath: func(_ http.ResponseWriter, r *http.Request) {
		select {
		case <-release:
		case <-r.Context().Done():
		}
	}})
	peerPort.peer = "3.6.16"
	for name, tc := range map[string]struct {
		url     string
		pending bool
	}{
		"closed port":         {deadURL(t), false},
		"server hangs":        {hungURL(t), true},
		"only the read hangs": {slow, true},
	} {
		t.Run(name, func(t *testing.T) {
			start := time.Now()
			_, err := clientOf(t, cluster.ClientConfig{}, deadURL(t)).Read(within(t, 200*time.Millisecond), cluster.Target{ID: 9, PeerURLs: []string{tc.url}})
			require.Error(t, err)
			assert.False(t, isUnready(err))
			if tc.pending {
				require.ErrorIs(t, err, context.DeadlineExceeded)
				assert.GreaterOrEqual(t, time.Since(start), 190*time.Millisecond)
			}
			assert.Less(t, time.Since(start), 30*time.Second)
		})
	}
	t.Run("read succeeds despite a dead and a hung URL", func(t *testing.T) {
		p, url := listen(t, map[string]http.HandlerFunc{readPath: respond(200, "c1", "false")})
		p.peer = "3.6.16"
		_, err := clientOf(t, cluster.ClientConfig{}, deadURL(t)).Read(within(t, time.Minute), cluster.Target{ID: 9, PeerURLs: []string{deadURL(t), hungURL(t), url}})
		require.NoError(t, err)
	})
}

func TestReadUsesTLSConfigOfEachPort(t *testing.T) {
	ca, other := newAuthority(t), newAuthority(t)
	s := httptest.NewUnstartedServer(&port{peer: "3.6.16", id: "9", handlers: map[string]http.HandlerFunc{readPath: respond(200, "c1", "false"), healthPath: respond(200, "", healthy)}})
	s.TLS = &tls.Config{Certificates: []tls.Certificate{ca.issue(t)}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: ca.pool()}
	s.Config.ErrorLog = log.New(io.Discard, "", 0) // the server would log each failed TLS handshake
	s.StartTLS()
	t.Cleanup(s.Close)
	good := &tls.Config{RootCAs: ca.pool(), Certificates: []tls.Certificate{ca.issue(t)}}
	for name, tc := range map[string]struct {
		config cluster.ClientConfig
		way    string
	}{
		"peer":                  {cluster.ClientConfig{PeerTLS: good}, "peer"},
		"client":                {cluster.ClientConfig{SkipPeer: true, ClientTLS: good}, "client"},
		"no PeerTLS":            {cluster.ClientConfig{ClientTLS: good}, "client"},
		"another CA":            {cluster.ClientConfig{PeerTLS: &tls.Config{RootCAs: other.pool(), Certificates: good.Certificates}}, ""},
		"without a certificate": {cluster.ClientConfig{PeerTLS: &tls.Config{RootCAs: ca.pool()}}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			answer, err := clientOf(t, tc.config, deadURL(t)).Read(within(t, time.Minute),
				cluster.Target{ID: 9, PeerURLs: []string{s.URL}, ClientURLs: []string{s.URL}})
			if tc.way == "" {
				require.Error(t, err)
				assert.False(t, isUnready(err))
				return
			}
			require.NoError(t, err)
			assert.Equal(t, tc.way, answer.Way)
		})
	}
}

func TestPeerMembersAcceptsListOnlyFromTargetMember(t *testing.T) {
	const list = `[{"id":10276657743932975437,"peerURLs":["http://10.0.0.1:2380"],"name":"m1","clientURLs":["http://10.0.0.1:2379"]},
		{"id":9,"peerURLs":["http://10.0.0.9:2380"],"name":"","isLearner":true}]`
	confirmed := peer(404, "error sender not found\n", "3.6.16", "c1")
	for name, tc := range map[string]struct {
		identity, list http.HandlerFunc
		wantErr        error  // expected error
		err            string // expected error text
	}{
		"target member":             {confirmed, respond(200, "c1", list), nil, ""},
		"another member":            {peer(412, "to field mismatch", "3.6.16", "c1"), respond(200, "c1", list), cluster.ErrWrongServer, ""},
		"another cluster":           {peer(412, "cluster ID mismatch", "3.6.16", "bad"), respond(200, "bad", list), cluster.ErrWrongCluster, ""},
		"list lacks the member":     {confirmed, respond(200, "c1", `[{"id":1}]`), nil, "does not confirm that it is member 9"},
		"list is not JSON":          {confirmed, respond(200, "c1", "<html>"), nil, "does not confirm that it is member 9"},
		"list returns 500":          {confirmed, respond(500, "c1", "boom"), nil, "does not confirm that it is member 9"},
		"web server returns a list": {respond(200, "", list), respond(200, "", list), cluster.ErrWrongServer, ""},
		"web server returns 404":    {nil, nil, cluster.ErrWrongServer, ""},
	} {
		t.Run(name, func(t *testing.T) {
			_, url := listen(t, map[string]http.HandlerFunc{"/raft/stream/message/9": tc.identity, "/members": tc.list})
			l, err := clientOf(t, cluster.ClientConfig{}, deadURL(t)).PeerMembers(within(t, time.Minute),
				cluster.Target{ClusterID: 0xc1, ID: 9, PeerURLs: []string{url}})
			if tc.wantErr != nil || tc.err != "" {
				require.ErrorContains(t, err, tc.err)
				require.True(t, tc.wantErr == nil || errors.Is(err, tc.wantErr), "%v", err)
				assert.Empty(t, l)
				return
			}
			require.NoError(t, err)
			assert.Equal(t, cluster.List{ClusterID: 0xc1, By: 9, Members: []cluster.Member{
				{ID: 0x8e9e05c52164694d, Name: "m1", PeerURLs: []string{"http://10.0.0.1:2380"}, ClientURLs: []string{"http://10.0.0.1:2379"}},
				{ID: 9, PeerURLs: []string{"http://10.0.0.9:2380"}, Learner: true}}}, l)
		})
	}
}
