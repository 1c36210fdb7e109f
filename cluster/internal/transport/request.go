package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strings"
	"sync/atomic"

	"github.com/etcdjoin/etcdjoin/internal/classify"
)

// RoundTrip sends a request, and also returns the connection that it used.
//
// With TLS 1.3 a server rejects a client certificate after the client's handshake has ended. If
// net/http reads that alert before it writes the request, it closes the connection and may report only
// the failed write. The closed connection still returns the alert.
//
// If the context ends during a DNS lookup, net/http reports only the context's error, as it does for a port that
// ignores the connection. So RoundTrip adds the lookup to that error.
func RoundTrip(
	ctx context.Context, c *http.Client, method, base, path, body string, header map[string]string,
) (_ *http.Response, info httptrace.GotConnInfo, _ error) {
	req, err := http.NewRequestWithContext(ctx, method, strings.TrimSuffix(base, "/")+path, strings.NewReader(body))
	if err != nil {
		return nil, info, err
	}
	for name, value := range header {
		req.Header.Set(name, value)
	}
	var unresolved atomic.Pointer[string] // the host name of a pending or failed lookup; the dial can outlast the request
	traced := httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GotConn:  func(i httptrace.GotConnInfo) { info = i },
		DNSStart: func(i httptrace.DNSStartInfo) { unresolved.Store(&i.Host) },
		DNSDone: func(i httptrace.DNSDoneInfo) {
			if i.Err == nil {
				unresolved.Store(nil)
			}
		},
	})
	resp, err := c.Do(req.WithContext(traced))
	failed, ok := errors.AsType[*url.Error](err)
	if !ok {
		return resp, info, err
	}
	if host := unresolved.Load(); host != nil && info.Conn == nil && !classify.LookupFailed(err) {
		failed.Err = fmt.Errorf("dial tcp: lookup %s: %w", *host, failed.Err)
	}
	conn, secure := info.Conn.(*tls.Conn)
	closedAfterHandshake := secure && !info.Reused && errors.Is(err, net.ErrClosed)
	if closedAfterHandshake {
		if _, alert := conn.Read(make([]byte, 1)); classify.TLSRefused(alert) {
			failed.Err = alert
		}
	}
	return resp, info, err
}

// RequestError normalises the error of an HTTP request that got no response on conn.
func RequestError(ctx context.Context, conn httptrace.GotConnInfo, err error) error {
	if conn.Conn == nil {
		return classify.WithoutProxy(classify.Normalise(ctx, err))
	}
	_, secure := conn.Conn.(*tls.Conn)
	firstAfterHandshake := secure && !conn.Reused
	if firstAfterHandshake && ctx.Err() == nil && classify.ConnectionClosed(err) {
		return &classify.ClosedAfterHandshakeError{From: conn.Conn.LocalAddr(), Err: err}
	}
	return classify.Normalise(ctx, err)
}

// MaxBodySize limits the body of a response.
const MaxBodySize = 8 << 20

// Get requests path, and returns the status and the body of the response.
func Get(ctx context.Context, c *http.Client, base, path string) (status int, body []byte, err error) {
	resp, _, err := RoundTrip(ctx, c, http.MethodGet, base, path, "", nil)
	if err != nil {
		return 0, nil, classify.Normalise(ctx, err)
	}
	defer resp.Body.Close()
	body, err = io.ReadAll(io.LimitReader(resp.Body, MaxBodySize))
	return resp.StatusCode, body, classify.Normalise(ctx, err)
}

// ServesOnlyGRPC requests /version by HTTP/2, which gRPC's server rejects with its own content type. The
// error of an HTTP/1 request is no evidence: with TLS it is a bare EOF.
func ServesOnlyGRPC(ctx context.Context, shared *http.Client, url string) bool {
	client := *shared
	if transport, ok := client.Transport.(*http.Transport); ok {
		transport = transport.Clone()
		transport.DisableKeepAlives = true
		transport.TLSNextProto = nil
		transport.Protocols = new(http.Protocols)
		transport.Protocols.SetHTTP2(true)
		transport.Protocols.SetUnencryptedHTTP2(true)
		client.Transport = transport
		defer transport.CloseIdleConnections()
	}
	resp, _, err := RoundTrip(ctx, &client, http.MethodGet, url, "/version", "", nil)
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	return resp.StatusCode == http.StatusUnsupportedMediaType && strings.HasPrefix(resp.Header.Get("Content-Type"), "application/grpc")
}
