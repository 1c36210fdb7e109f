package probe

import (
	"context"
	"net/http/httptrace"
	"sync/atomic"
)

// TraceConnection returns a context for HTTP requests, and a function that reports whether a port has accepted one of
// their connections. It ignores ConnectDone, which also reports the connection of a custom dialer to its gateway.
func TraceConnection(ctx context.Context) (_ context.Context, connected func() bool) {
	var accepted atomic.Bool
	trace := &httptrace.ClientTrace{
		TLSHandshakeStart: func() { accepted.Store(true) },
		GotConn:           func(httptrace.GotConnInfo) { accepted.Store(true) },
	}
	return httptrace.WithClientTrace(ctx, trace), accepted.Load
}
