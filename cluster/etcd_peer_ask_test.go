package cluster_test

import (
	"crypto/tls"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/classify"
)

// serveHTTP starts an HTTP server and returns its URL.
func serveHTTP(t *testing.T, h http.HandlerFunc) string {
	t.Helper()
	s := httptest.NewServer(h)
	t.Cleanup(s.Close)
	return s.URL
}

// Ask sends an invalid cluster ID, so etcd rejects the request before it has an effect. Each request
// causes a warning in etcd's log.
func TestAskSendsOneHarmlessRequestToEtcd(t *testing.T) {
	var got []*http.Request
	url := serveHTTP(t, func(w http.ResponseWriter, r *http.Request) {
		got = append(got, r)
		w.Header().Set("X-Server-Version", "3.6.16")
		w.Header().Set("X-Etcd-Cluster-ID", "c1")
		http.Error(w, "cluster ID mismatch", http.StatusPreconditionFailed)
	})
	replies, err := clientOf(t, cluster.ClientConfig{}, deadURL(t)).Ask(t.Context(), url)
	require.NoError(t, err)
	assert.Equal(t, []cluster.Reply{{Status: 412, Version: "3.6.16", ClusterID: "c1"}}, replies)
	require.Len(t, got, 1)
	assert.Equal(t, "0", got[0].Header.Get("X-Etcd-Cluster-ID"))
	assert.Equal(t, "3.5.0", got[0].Header.Get("X-Server-Version"), "without this header, etcd assumes version 2.0")
	assert.Empty(t, got[0].Header.Get("X-PeerURLs"), "etcd would dial the URLs in this header")
}

// Web servers may treat GET and POST differently. Ask must ignore redirects and response bodies.
func TestAskSendsGETAndPOSTToNonEtcdServer(t *testing.T) {
	elsewhere := serveHTTP(t, func(http.ResponseWriter, *http.Request) { t.Error("the redirect was followed") })
	for name, tc := range map[string]struct {
		get, post http.HandlerFunc
		want      []cluster.Reply
	}{
		"POST returns 403": {respondStatus(200), respondStatus(403), []cluster.Reply{{Status: 200}, {Status: 403}}},
		"a redirect": {
			func(w http.ResponseWriter, r *http.Request) {
				http.Redirect(w, r, elsewhere, http.StatusMovedPermanently)
			},
			respondStatus(404), []cluster.Reply{{Status: 301}, {Status: 404}},
		},
		"a body that never ends": {
			func(w http.ResponseWriter, r *http.Request) {
				w.WriteHeader(http.StatusOK)
				w.(http.Flusher).Flush() //nolint:forcetypeassert // the writers of net/http can flush
				<-r.Context().Done()
			},
			respondStatus(200), []cluster.Reply{{Status: 200}, {Status: 200}},
		},
		"response has a Server header": {
			func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Server", "nginx") },
			respondStatus(200), []cluster.Reply{{Status: 200, Server: "nginx"}, {Status: 200}},
		},
		"POST gets no response": {
			respondStatus(404), func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
			[]cluster.Reply{{Status: 404}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			url := serveHTTP(t, func(w http.ResponseWriter, r *http.Request) {
				if r.Method == http.MethodGet {
					assert.Equal(t, "/raft/stream/message/1", r.URL.Path)
					tc.get(w, r)
					return
				}
				assert.Equal(t, "/raft", r.URL.Path)
				tc.post(w, r)
			})
			replies, err := clientOf(t, cluster.ClientConfig{}, deadURL(t)).Ask(t.Context(), url)
			require.NoError(t, err)
			assert.Equal(t, tc.want, replies)
		})
	}
}

func respondStatus(code int) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(code) }
}

// The error for a missing client certificate must be distinguishable from other handshake failures.
func TestAskDistinguishesMissingClientCertFromOtherFailures(t *testing.T) {
	requireClientCert := func(min uint16) string {
		s := httptest.NewUnstartedServer(respondStatus(200))
		s.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert, MinVersion: min, MaxVersion: min}
		s.StartTLS()
		t.Cleanup(s.Close)
		return s.URL
	}
	untrusted := httptest.NewTLSServer(respondStatus(200))
	t.Cleanup(untrusted.Close)
	plain := serveHTTP(t, respondStatus(200))
	for name, tc := range map[string]struct {
		url              string
		certificate, tls bool
	}{
		"refused":                              {deadURL(t), false, false},
		"server hangs":                         {hungURL(t), false, false},
		"no HTTP":                              {serveSSHBanner(t), false, false},
		"no TLS":                               {"https" + plain[len("http"):], false, false},
		"untrusted server certificate":         {untrusted.URL, false, true},
		"client certificate required, TLS 1.3": {requireClientCert(tls.VersionTLS13), true, true},
		"client certificate required, TLS 1.2": {requireClientCert(tls.VersionTLS12), true, true},
	} {
		t.Run(name, func(t *testing.T) {
			config := cluster.ClientConfig{}
			timeout := time.Minute
			switch {
			case tc.certificate:
				config.PeerTLS = &tls.Config{InsecureSkipVerify: true} //nolint:gosec // these cases test only the client certificate
			case name == "server hangs":
				timeout = 50 * time.Millisecond
			}
			replies, err := clientOf(t, config, deadURL(t)).Ask(within(t, timeout), tc.url)
			require.Error(t, err)
			assert.Empty(t, replies)
			assert.Equal(t, tc.certificate, classify.ClientCertRejected(err), "%v", err)
			assert.Equal(t, tc.tls, classify.TLSRefused(err), "%v", err)
		})
	}
}

// serveSSHBanner returns the URL of a server that sends an SSH banner.
func serveSSHBanner(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			_, _ = conn.Write([]byte("SSH-2.0-OpenSSH_9.6\r\n"))
			_ = conn.Close()
		}
	}()
	return "http://" + l.Addr().String()
}

func TestAskReturnsErrNotOfferedWithSkipPeer(t *testing.T) {
	_, err := clientOf(t, cluster.ClientConfig{SkipPeer: true}, deadURL(t)).Ask(t.Context(), deadURL(t))
	assert.ErrorIs(t, err, cluster.ErrNotOffered)
}
