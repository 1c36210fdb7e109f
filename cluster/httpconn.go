package cluster

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/etcdjoin/etcdjoin/internal/classify"
)

// line is one HTTP connection to one URL, used by one caller at a time. This ensures that an
// identity check and the following request reach the same server. After a reconnect, the identity
// must be checked again.
type line struct {
	url    string
	client *http.Client
	conn   net.Conn // connection of the last response
	name   string   // unique name of conn
	proven provenConn

	mayServeV2 bool // the server is etcd 3.5, and this port has not been found free of the v2 API
}

// provenConn is the result of an identity check on a connection, with the expected IDs.
type provenConn struct {
	Answer
	cluster, member ID
}

// exchange is one request with its answer.
type exchange struct {
	Reply
	body string
	conn string
}

var connections atomic.Uint64

// get requests path and limits the response body to most bytes.
func (l *line) get(ctx context.Context, path string, most int64, header map[string]string) (exchange, error) {
	var info httptrace.GotConnInfo
	traced := httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(i httptrace.GotConnInfo) { info = i }})
	req, err := http.NewRequestWithContext(traced, http.MethodGet, strings.TrimSuffix(l.url, "/")+path, nil)
	if err != nil {
		return exchange{}, err
	}
	for name, value := range header {
		req.Header.Set(name, value)
	}
	resp, err := l.client.Do(req)
	if err != nil {
		return exchange{}, requestError(ctx, info, err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, most))
	if err != nil {
		return exchange{}, classify.Normalise(ctx, err)
	}
	switch got := info.Conn; {
	case got == nil: // a custom Transport without httptrace support
		l.conn, l.name, l.proven = nil, "", provenConn{}
	case got != l.conn:
		l.conn, l.name, l.proven = got, fmt.Sprintf("%s #%d", got.LocalAddr(), connections.Add(1)), provenConn{}
	}
	return exchange{Reply: replyOf(resp), body: string(body), conn: l.name}, nil
}

// bound is like get, but verifies that the response comes from member t. It checks the identity
// once per connection.
func (l *line) bound(ctx context.Context, t Target, path string, ask func(context.Context) (Answer, error)) (exchange, Answer, error) {
	for range 2 {
		who, asked := l.proven.Answer, false
		if who.Identity == IdentityUnknown || l.proven.cluster != t.ClusterID && who.Way == "peer" || l.proven.member != t.ID {
			var err error
			if who, err = ask(ctx); err != nil {
				return exchange{}, who, err
			}
			asked = true
		}
		if err := who.Err(cmp.Or(t.ClusterID, who.clusterID()), t.ID); err != nil {
			return exchange{}, who, err
		}
		if err := l.checkHarmless(ctx, path); err != nil {
			return exchange{}, who, err
		}
		x, err := l.get(ctx, path, mostBody, nil)
		if err != nil && asked {
			err = &cutShort{err}
		}
		if err != nil || x.conn == who.Conn {
			return x, who, err
		}
	}
	return exchange{}, Answer{}, l.noKeepAliveError(t.ID)
}

// cutShort wraps the error of a request that directly followed a successful one. It shows that a
// server is running at the URL.
type cutShort struct{ error }

func (e *cutShort) Unwrap() error { return e.error }

// lines is a connection pool for one kind of port. It reuses the most recently returned connection
// first.
type lines struct {
	make func() *http.Client
	mu   sync.Mutex
	free map[string][]*line
	shut bool
}

// mostFree is the number of idle connections kept per URL: one for the long-running read and one
// for the promotion check.
const mostFree = 2

func (p *lines) take(url string) *line {
	p.mu.Lock()
	defer p.mu.Unlock()
	if free := p.free[url]; len(free) > 0 {
		p.free[url] = free[:len(free)-1]
		return free[len(free)-1]
	}
	return &line{url: url, client: p.make()}
}

func (p *lines) putBack(l *line) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.shut || len(p.free[l.url]) == mostFree {
		l.client.CloseIdleConnections()
		return
	}
	if p.free == nil {
		p.free = map[string][]*line{}
	}
	p.free[l.url] = append(p.free[l.url], l)
}

func (p *lines) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.shut = true
	for _, free := range p.free {
		for _, l := range free {
			l.client.CloseIdleConnections()
		}
	}
	p.free = nil
}
