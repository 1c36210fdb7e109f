package cluster_test

import (
	"crypto/tls"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/classify"
)

// lateWriter reads the server's response to the handshake, closes the connection and then writes the
// request. The goroutines of http.Transport run in this order only rarely.
type lateWriter struct{ config *tls.Config }

func (w lateWriter) RoundTrip(r *http.Request) (*http.Response, error) {
	conn, err := (&tls.Dialer{Config: w.config}).DialContext(r.Context(), "tcp", r.URL.Host)
	if err != nil {
		return nil, err
	}
	if trace := httptrace.ContextClientTrace(r.Context()); trace != nil {
		trace.GotConn(httptrace.GotConnInfo{Conn: conn})
	}
	_, _ = conn.Read(make([]byte, 1))
	_ = conn.Close()
	return nil, r.Write(conn)
}

func TestRejectedClientCertIsReportedIfConnectionClosesBeforeRequestIsWritten(t *testing.T) {
	ca := newAuthority(t)
	s := httptest.NewUnstartedServer(respondStatus(200))
	s.TLS = &tls.Config{Certificates: []tls.Certificate{ca.issue(t)}, ClientAuth: tls.RequireAnyClientCert, MinVersion: tls.VersionTLS13}
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	s.StartTLS()
	t.Cleanup(s.Close)
	c := clientOf(t, cluster.ClientConfig{Transport: lateWriter{&tls.Config{RootCAs: ca.pool()}}}, deadURL(t))

	_, askErr := c.Ask(t.Context(), s.URL)
	_, listErr := c.PeerMembers(t.Context(), cluster.Target{ID: 9, PeerURLs: []string{s.URL}})
	for _, err := range []error{askErr, listErr} {
		require.ErrorContains(t, err, s.URL)
		assert.True(t, classify.ClientCertRejected(err), "%v", err)
		assert.False(t, classify.ClosedAfterHandshake(err), "the hint would name the certificate's addresses: %v", err)
	}
}
