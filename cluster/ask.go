package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"

	"github.com/etcdjoin/etcdjoin/internal/classify"
)

// Reply holds the parts of an HTTP response that identify the server.
type Reply struct {
	Status    int    // HTTP status code
	Version   string // X-Server-Version; sent only by an etcd peer port or its proxy
	ClusterID string // X-Etcd-Cluster-ID; sent only by an etcd peer port or its proxy
	Server    string // Server: the name of a web server or proxy
}

// Etcd reports whether the reply came from an etcd server.
func (r Reply) Etcd() bool { return r.Version != "" || r.ClusterID != "" }

// String describes the server and its HTTP status.
func (r Reply) String() string {
	server := "a web server"
	switch {
	case r.ClusterID != "" && r.Version != "":
		server = fmt.Sprintf("etcd %s of cluster %s", r.Version, r.ClusterID)
	case r.ClusterID != "":
		server = "etcd of cluster " + r.ClusterID
	case r.Version != "":
		server = fmt.Sprintf("etcd %q", r.Version)
	case r.Server != "":
		server = fmt.Sprintf("a web server (%q)", r.Server)
	}
	return fmt.Sprintf("%s returns %d %s", server, r.Status, http.StatusText(r.Status))
}

// ErrNotOffered is returned by a [Client] method that the client does not support. Callers must
// treat the result as unknown.
var ErrNotOffered = errors.New("not supported by this client")

// Ask implements [Client]. It sends the two requests that members send to a peer: a stream request
// and a raft message. Both carry an invalid cluster ID, so etcd rejects them with 412. Their only
// effect is a warning in its log.
func (e *EtcdClient) Ask(ctx context.Context, peerURL string) ([]Reply, error) {
	if e.cfg.SkipPeer {
		return nil, ErrNotOffered
	}
	clients := e.eachAddress(ctx, peerURL)
	replies, errs := make([][]Reply, len(clients)), make([]error, len(clients))
	var wg sync.WaitGroup
	for i, c := range clients {
		wg.Go(func() {
			if replies[i], errs[i] = probePeerURL(ctx, c, peerURL); c != e.peer {
				c.CloseIdleConnections()
			}
		})
	}
	wg.Wait()
	if all := slices.Concat(replies...); len(all) > 0 {
		return all, nil
	}
	return nil, classify.Each(errs...)
}

// eachAddress returns one HTTP client per IP address of the URL's host, because a member may dial
// any of them. It returns a single client if a custom Dialer or Transport is set, or if the lookup
// fails.
func (e *EtcdClient) eachAddress(ctx context.Context, peerURL string) []*http.Client {
	u, err := url.Parse(peerURL)
	if err != nil || e.cfg.Dialer != nil || e.cfg.Transport != nil {
		return []*http.Client{e.peer}
	}
	addresses, err := e.lookup(ctx, u.Hostname())
	if err != nil || len(addresses) < 2 {
		return []*http.Client{e.peer}
	}
	clients := make([]*http.Client, len(addresses))
	for i, address := range addresses {
		pinned := e.cfg
		pinned.Dialer = func(ctx context.Context, network, _ string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, network, net.JoinHostPort(address, u.Port()))
		}
		clients[i] = newHTTP(pinned, e.cfg.PeerTLS)
	}
	return clients
}

func probePeerURL(ctx context.Context, c *http.Client, peerURL string) ([]Reply, error) {
	stream, err := sendPeerRequest(ctx, c, http.MethodGet, peerURL, "/raft/stream/message/1")
	if err != nil {
		return nil, err
	}
	if stream.Etcd() {
		return []Reply{stream}, nil
	}
	message, err := sendPeerRequest(ctx, c, http.MethodPost, peerURL, "/raft")
	if err != nil {
		return []Reply{stream}, nil //nolint:nilerr // the first reply already proves that a server is there
	}
	return []Reply{stream, message}, nil
}

func sendPeerRequest(ctx context.Context, c *http.Client, method, peerURL, path string) (Reply, error) {
	req, err := http.NewRequestWithContext(ctx, method, strings.TrimSuffix(peerURL, "/")+path, nil)
	if err != nil {
		return Reply{}, err
	}
	for name, value := range map[string]string{
		"X-Server-From": "0", "X-Server-Version": "3.5.0", "X-Min-Cluster-Version": "3.0.0", "X-Etcd-Cluster-ID": "0", "X-Raft-To": "0",
	} {
		req.Header.Set(name, value)
	}
	resp, err := c.Do(req)
	if err != nil {
		return Reply{}, classify.Normalise(ctx, err)
	}
	resp.Body.Close() // the body is not read, because a raft stream never ends
	return replyOf(resp), nil
}

func replyOf(resp *http.Response) Reply {
	h := resp.Header
	return Reply{Status: resp.StatusCode, Version: h.Get("X-Server-Version"), ClusterID: h.Get("X-Etcd-Cluster-ID"), Server: h.Get("Server")}
}
