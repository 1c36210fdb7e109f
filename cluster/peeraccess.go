package cluster

import (
	"context"
	"crypto/tls"
	"errors"
	"net/http/httptrace"

	"github.com/etcdjoin/etcdjoin/internal/classify"
)

// PeerAccess says whether a [Client] uses peer ports to read through a member.
type PeerAccess int

const (
	// PeerRequired makes it an error if a peer port rejects this host.
	PeerRequired PeerAccess = iota
	// PeerOptional uses the metrics or client port if the peer port rejects this host.
	PeerOptional
	// PeerSkipped always uses the metrics or client port.
	PeerSkipped
)

func (c ClientConfig) peerAccess() PeerAccess {
	switch {
	case c.SkipPeer:
		return PeerSkipped
	case c.Transport == nil && (c.PeerTLS == nil || c.PeerTLS == c.ClientTLS):
		return PeerOptional
	}
	return PeerRequired
}

// requestError normalises the error of an HTTP request that got no response on conn.
func requestError(ctx context.Context, conn httptrace.GotConnInfo, err error) error {
	if conn.Conn == nil {
		return classify.WithoutProxy(classify.Normalise(ctx, err))
	}
	_, secure := conn.Conn.(*tls.Conn)
	if secure && !conn.Reused && ctx.Err() == nil && classify.ConnectionClosed(err) {
		return &classify.ClosedAfterHandshakeError{From: conn.Conn.LocalAddr(), Err: err}
	}
	return classify.Normalise(ctx, err)
}

// mayBypassPeer reports whether a read that failed on the peer ports may use another port.
func (e *EtcdClient) mayBypassPeer(err error) bool {
	return e.cfg.peerAccess() == PeerOptional && classify.PeerRejects(err) && !errors.As(err, new(*WrongServerError))
}
