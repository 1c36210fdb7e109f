package cluster_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/classify"
)

// Without TLS, etcd passes every HTTP/2 request to gRPC, also on a port that serves both protocols.
func TestClientPortCountsAsOnlyGRPCUnlessItRejectsHostName(t *testing.T) {
	for name, tc := range map[string]struct {
		http1    http.HandlerFunc
		onlyGRPC bool
	}{
		"--listen-client-http-urls": {func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }, true},
		"--host-whitelist":          {func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusMisdirectedRequest) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			port := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.ProtoMajor == 1 {
					tc.http1(w, r)
					return
				}
				w.Header().Set("Content-Type", "application/grpc")
				w.WriteHeader(http.StatusUnsupportedMediaType)
			}))
			port.Config.Protocols = new(http.Protocols)
			port.Config.Protocols.SetHTTP1(true)
			port.Config.Protocols.SetUnencryptedHTTP2(true)
			port.Start()
			defer port.Close()
			leader := cluster.Target{ID: 1, ClientURLs: []string{port.URL}}
			_, err := clientOf(t, cluster.ClientConfig{}, port.URL).RaftMembers(within(t, time.Minute), leader)
			require.Error(t, err)
			assert.Equal(t, tc.onlyGRPC, errors.Is(err, classify.ErrOnlyGRPC), err)
		})
	}
}
