package etcdtest

import (
	"crypto/tls"
	"io"
	"log"
	"net"
	"net/http"
	"strings"
	"sync"
)

// LeadTo redirects the link to another URL or "host:port" and resets its open connections. The
// target can be any peer or client port, also of another cluster. TLS is passed through, so the
// target needs its own certificate.
func (l *Link) LeadTo(target string) {
	_, host := splitURL(target)
	l.setTarget(host, nil)
}

// Serve redirects the link to a web server and returns the record of its requests. [Answer] is a
// handler with a fixed response. On a peer port with TLS, the web server presents the cluster's
// peer certificate and requests none from clients. For an https link from [NewLink], Serve has no
// certificate and fails the test; use [Link.ServeTLS].
func (l *Link) Serve(handler http.Handler) *Visits {
	l.tb.Helper()
	if l.scheme == "https" && l.cert == nil {
		l.tb.Fatalf("etcdtest: the link at %s has no server certificate: use ServeTLS, for example with Cluster.PeerTLS or ClientTLS", l.URL())
	}
	return l.ServeTLS(handler, l.cert)
}

// ServeTLS is like [Link.Serve] with the given TLS configuration, such as
// [Cluster.PeerTLS] or [Cluster.WrongTLS], or nil for plain HTTP.
func (l *Link) ServeTLS(handler http.Handler, conf *tls.Config) *Visits {
	l.tb.Helper()
	lis := l.listenAsTarget()
	visits := &Visits{next: handler}
	srv := &http.Server{Handler: visits, ErrorLog: log.New(io.Discard, "", 0)}
	l.setTarget(lis.Addr().String(), srv)
	if conf != nil {
		lis = tls.NewListener(lis, conf)
	}
	l.wg.Go(func() { _ = srv.Serve(lis) })
	return visits
}

// Speak redirects the link to a plain TCP server that sends greeting on each connection and then
// closes it.
func (l *Link) Speak(greeting string) {
	l.tb.Helper()
	lis := l.listenAsTarget()
	l.setTarget(lis.Addr().String(), lis)
	l.wg.Go(func() {
		for {
			conn, err := lis.Accept()
			if err != nil {
				return
			}
			l.wg.Go(func() { greet(conn.(*net.TCPConn), greeting) })
		}
	})
}

// greet sends greeting and reads until the client closes. Closing with unread bytes would cause a
// reset, and the client could miss the greeting.
func greet(conn *net.TCPConn, greeting string) {
	defer conn.Close()
	_, _ = io.WriteString(conn, greeting)
	_ = conn.CloseWrite()
	_, _ = io.Copy(io.Discard, conn)
}

// listenAsTarget opens a local listener as a target for the link.
func (l *Link) listenAsTarget() net.Listener {
	l.tb.Helper()
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		l.tb.Fatal(err)
	}
	return lis
}

// setTarget changes the target and resets the open connections. server, if set, is the server at target;
// it is closed at the next change.
func (l *Link) setTarget(target string, server closer) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if target == l.target && server == nil {
		return
	}
	if l.targetServer != nil {
		_ = l.targetServer.Close()
	}
	l.target, l.targetServer = target, server
	for c := range l.conns {
		c.reset()
	}
	l.notifyChange()
}

// An Answer is an HTTP handler with a fixed response. It can imitate a proxy that rejects unknown
// requests or has lost its backend.
type Answer struct {
	Status int // 200 if it is 0
	Header http.Header
	Body   string
}

// ServeHTTP implements [http.Handler].
func (a Answer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body)
	for name, values := range a.Header {
		w.Header()[http.CanonicalHeaderKey(name)] = values
	}
	if a.Status != 0 {
		w.WriteHeader(a.Status)
	}
	_, _ = io.WriteString(w, a.Body)
}

// Visits are the requests that a web server of [Link.Serve] has received.
type Visits struct {
	next http.Handler
	mu   sync.Mutex
	all  []Visit
}

// A Visit is one request, without its body.
type Visit struct {
	Method, Path string
	Header       http.Header
}

// ServeHTTP implements [http.Handler].
func (v *Visits) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	v.mu.Lock()
	v.all = append(v.all, Visit{Method: r.Method, Path: r.URL.Path, Header: r.Header.Clone()})
	v.mu.Unlock()
	v.next.ServeHTTP(w, r)
}

// All returns the requests so far, in order.
func (v *Visits) All() []Visit {
	v.mu.Lock()
	defer v.mu.Unlock()
	return append([]Visit{}, v.all...)
}

// Count returns the number of requests with this path prefix, such as "/raft". "" counts all.
func (v *Visits) Count(path string) int {
	n := 0
	for _, visit := range v.All() {
		if strings.HasPrefix(visit.Path, path) {
			n++
		}
	}
	return n
}
