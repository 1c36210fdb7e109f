package cluster

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"github.com/etcdjoin/etcdjoin/internal/classify"
)

// getFromClientPort requests a path from a client URL, and recognises a port that serves only gRPC.
func (e *EtcdClient) getFromClientPort(ctx context.Context, url, path string) ([]byte, error) {
	body, err := get(ctx, e.plain, url, path)
	if err == nil || ctx.Err() != nil || classify.Refused(err) || errors.Is(err, errNoPath) || !e.servesOnlyGRPC(ctx, url) {
		return body, err
	}
	return nil, classify.ErrOnlyGRPC
}

// servesOnlyGRPC requests /version by HTTP/2, which gRPC's server rejects with its own content type. The
// error of an HTTP/1 request is no evidence: with TLS it is a bare EOF.
func (e *EtcdClient) servesOnlyGRPC(ctx context.Context, url string) bool {
	client := *e.plain
	if transport, ok := client.Transport.(*http.Transport); ok {
		transport = transport.Clone()
		transport.Protocols, transport.TLSNextProto, transport.DisableKeepAlives = new(http.Protocols), nil, true
		transport.Protocols.SetHTTP2(true)
		transport.Protocols.SetUnencryptedHTTP2(true)
		client.Transport = transport
		defer transport.CloseIdleConnections()
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(url, "/")+"/version", nil)
	if err != nil {
		return false
	}
	resp, err := client.Do(req)
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	return resp.StatusCode == http.StatusUnsupportedMediaType && strings.HasPrefix(resp.Header.Get("Content-Type"), "application/grpc")
}
