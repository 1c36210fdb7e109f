package cluster

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// This includes responses from an unidentified server.
func TestAnyResponseAtPeerURLCountsAsSignOfLife(t *testing.T) {
	itself := func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Etcd-Cluster-ID", "c1")
		w.Header().Set("X-Server-Version", "3.6.16")
		if r.URL.Path == "/members" {
			_, _ = io.WriteString(w, `[{"id":9}]`)
			return
		}
		http.Error(w, "error sender not found", http.StatusNotFound)
	}
	for name, answer := range map[string]http.HandlerFunc{
		"itself": itself,
		"itself, behind a proxy that ends each connection": func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Connection", "close")
			itself(w, r)
		},
		"itself, and then it stands still": func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/members" {
				<-r.Context().Done()
			}
			itself(w, r)
		},
		"a web server":             func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) },
		"a proxy without a server": func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) },
		"nobody":                   nil,
	} {
		t.Run(name, func(t *testing.T) {
			server := httptest.NewServer(answer)
			defer server.Close()
			if answer == nil {
				server.Close()
			}
			c, err := clientv3.New(clientv3.Config{Endpoints: []string{"127.0.0.1:1"}})
			require.NoError(t, err)
			defer c.Close()
			l := NewLooker(t.Context(), NewClient(c, ClientConfig{}), nil)
			defer l.Close()
			var sign string
			for _, d := range Patience {
				ctx, cancel := context.WithTimeout(t.Context(), d)
				sign = l.signOfLife(ctx, Seen{Target: Target{Member: Member{ID: 9, PeerURLs: []string{server.URL}}, ClusterID: 0xc1}})
				cancel()
				if sign != "" || answer == nil {
					break
				}
			}
			assert.Equal(t, answer != nil, sign != "", sign)
		})
	}
}
