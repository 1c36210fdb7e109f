package join_test

import (
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/internal/openport"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/member"
)

// unavailableServer returns the address of a server that has a trusted certificate, and responds to any client with the status 503.
func unavailableServer(t *testing.T, c *etcdtest.Cluster) string {
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Connection", "close") // the next request may find a backend
		http.Error(w, "no ready backend", http.StatusServiceUnavailable)
	}))
	files, _ := c.Files()
	certificate, err := tls.LoadX509KeyPair(files.Cert, files.Key)
	require.NoError(t, err)
	s.TLS, s.EnableHTTP2 = &tls.Config{Certificates: []tls.Certificate{certificate}, NextProtos: []string{"h2", "http/1.1"}}, true
	s.StartTLS()
	t.Cleanup(s.Close)
	return s.Listener.Addr().String()
}

func passThrough(l net.Listener, target func() string) {
	for {
		in, err := l.Accept()
		if err != nil {
			return
		}
		go func() {
			defer in.Close()
			if out, err := net.Dial("tcp", target()); err == nil {
				go func() { defer out.Close(); _, _ = io.Copy(out, in) }()
				_, _ = io.Copy(in, out)
			}
		}()
	}
}

// joinBehindIngress joins a server whose client URL leads to an ingress. etcd's /readyz fails on a learner, so the
// ingress responds itself until the promotion.
func joinBehindIngress(t *testing.T, options ...etcdtest.ServerOption) error {
	c := kit.StartSlow(t, 2, etcdtest.WithTLS(), etcdtest.WithHost("127.0.0.2"))
	l, err := net.Listen("tcp", "127.0.0.3:0")
	require.NoError(t, err)
	defer l.Close()
	s := c.NewServer("new", append(options, etcdtest.WithClientURLs(func(string) []string { return []string{"https://" + l.Addr().String()} }))...)
	var ready atomic.Bool
	fallback := unavailableServer(t, c)
	go passThrough(l, func() string {
		if ready.Load() {
			return strings.TrimPrefix(s.ClientURL, "https://")
		}
		return fallback
	})
	_, err = kit.JoinLearner(t, kit.Within(t, time.Minute), c, s, func(config *member.Config) {
		log := config.Observe
		config.Observe = func(e member.Event) {
			if log(e); e.Kind == member.GotVote {
				ready.Store(true)
			}
		}
	})
	assert.True(t, ready.Load(), "promoted")
	return err
}

func TestProtectedLearnerJoinsBehindIngressThatAwaitsReadiness(t *testing.T) {
	require.NoError(t, joinBehindIngress(t))
}

func TestOpenPortBehindIngressFailsJoinAsSoonAsIngressForwards(t *testing.T) {
	err := joinBehindIngress(t, withoutCA, etcdtest.WithHost("127.0.0.3"))
	assert.ErrorIs(t, err, cluster.ErrTLS)
	assert.ErrorContains(t, err, "any client can connect")
}

func TestProbeRecognisesEachKindOfOpenPortOfEtcd(t *testing.T) {
	t.Parallel()
	level.Need(t, level.Large)
	for name, options := range map[string][]etcdtest.Option{
		"http":                  nil,
		"http with only gRPC":   {kit.OnlyGRPC("http")},
		"http with a host list": {etcdtest.WithArgs("--host-whitelist=127.0.0.1")},
		"https":                 {etcdtest.WithTLS(), withoutCA},
		"https with only gRPC":  {etcdtest.WithTLS(), withoutCA, kit.OnlyGRPC("https")},
	} {
		for _, release := range kit.Repetitions(t, "3.5.37", kit.NewestRelease) {
			t.Run(name+" "+release, func(t *testing.T) {
				s := etcdtest.Start(t, 1, append(options, etcdtest.WithVersion(release))...).Leader()
				access, err := openport.Probe(kit.Within(t, time.Minute), s.ClientURL)
				assert.Equal(t, openport.Open, access, err)
				if strings.HasPrefix(s.PeerURL, "http:") {
					access, err = openport.Probe(kit.Within(t, time.Minute), s.PeerURL)
					assert.Equal(t, openport.Open, access, err)
				}
			})
		}
	}
}
