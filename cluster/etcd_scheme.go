package cluster

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
	"time"

	"github.com/etcdjoin/etcdjoin/internal/classify"
	"github.com/etcdjoin/etcdjoin/internal/hook"
)

// This file recognises an endpoint with http instead of https, or the reverse.

// explainScheme adds an explanation to err if the endpoint has the wrong scheme. gRPC reports
// only a closed connection, as it does for a stopping server, so the port is probed with the
// other scheme.
func (e *EtcdClient) explainScheme(ctx context.Context, ep string, err error) error {
	if err == nil {
		return nil
	}
	lacksScheme := !strings.Contains(ep, "://")
	mayNeedTLS := lacksScheme && classify.NoPreface(err) && !classify.TLSRefused(err)
	if mayNeedTLS && e.speaksTLS(ctx, ep) {
		// The client may use TLS for an address without a scheme, so the error stays temporary.
		return fmt.Errorf("%w (this port uses TLS, which needs an https URL)", err)
	}
	u, parseErr := url.Parse(ep)
	if parseErr != nil {
		return err
	}
	switch {
	case u.Scheme == "http" && classify.NoPreface(err) && e.speaksTLS(ctx, u.Host):
		return fmt.Errorf("%w: %w", classify.ErrSpeaksTLS, err)
	case u.Scheme == "https" && classify.NoHandshake(err) && e.speaksPlain(ctx, u.Host):
		return fmt.Errorf("%w: %w", classify.ErrSpeaksPlain, err)
	}
	return err
}

// speaksPlain reports whether the server responds without TLS. A TLS server returns status 400.
func (e *EtcdClient) speaksPlain(ctx context.Context, address string) bool {
	ctx, cancel := context.WithTimeout(ctx, min(e.cfg.EndpointTimeout, time.Second))
	defer cancel()
	_, err := get(ctx, e.plain, "http://"+address, "/version")
	return err == nil
}

// speaksTLS reports whether the server responds to a TLS handshake, even if only with an alert.
func (e *EtcdClient) speaksTLS(ctx context.Context, address string) bool {
	ctx, cancel := context.WithTimeout(ctx, min(e.cfg.EndpointTimeout, time.Second))
	defer cancel()
	dial := e.cfg.Dialer
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	conn, err := hook.Call(ctx, func(ctx context.Context) (net.Conn, error) {
		conn, err := dial(ctx, "tcp", address)
		if err == nil && ctx.Err() != nil { // a custom Dialer ignored the context, and the caller has returned
			conn.Close()
			return nil, ctx.Err()
		}
		return conn, err
	})
	if err != nil {
		return false
	}
	defer conn.Close()
	anyServer := &tls.Config{InsecureSkipVerify: true} //nolint:gosec // no data is sent after the handshake
	err = tls.Client(conn, anyServer).HandshakeContext(ctx)
	var alert tls.AlertError
	return err == nil || errors.As(err, &alert) || strings.Contains(err.Error(), "remote error: tls:")
}
