package openport

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/etcdjoin/etcdjoin/internal/classify"
)

// Access is the response of a URL to a client without a certificate.
type Access int

// The responses.
const (
	Unknown   Access = iota // the request has failed, or a proxy has responded instead of etcd
	Closed                  // nothing listens there, or the http URL leads to a port that requires TLS or serves only metrics
	Protected               // the server requires a certificate
	Open                    // etcd itself has responded
)

// Probe requests the version at a URL without credentials, and the member list by gRPC if the response is not etcd's.
// A proxy without a ready backend accepts any client and responds itself, which shows nothing about the etcd behind it.
// The error is the reason for Unknown or Closed.
func Probe(ctx context.Context, rawURL string) (Access, error) {
	u, err := url.Parse(rawURL)
	if err != nil {
		return Unknown, err
	}
	probe := probeTLS
	if u.Scheme == "http" {
		probe = probePlain
	}
	access, err := probe(ctx, u)
	if classify.Refused(err) {
		return Closed, err
	}
	return access, err
}

func probeTLS(ctx context.Context, u *url.URL) (Access, error) {
	var connected, requested atomic.Bool
	traced := httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		TLSHandshakeDone: func(_ tls.ConnectionState, err error) { connected.Store(err == nil) },
	})
	_, err := getVersion(traced, u.String(), new(tls.Certificate), &requested, checkVersion)
	switch {
	case err == nil:
		return Open, nil
	case requested.Load() && classify.ClientCertRejected(err):
		return Protected, nil
	case connected.Load() && respondsByGRPC(ctx, u, credentials.NewTLS(unverified())):
		return Open, nil
	}
	return Unknown, err
}

var (
	errRequiresTLS  = errors.New("the port requires TLS")
	errOtherService = errors.New("the port serves neither clients nor peers")
	errNotEtcd      = errors.New("the response is not from etcd")
)

// probePlain reads the first bytes itself, because a port that serves only gRPC responds with a frame of HTTP/2.
func probePlain(ctx context.Context, u *url.URL) (Access, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	conn, err := dialUntil(ctx)(ctx, "tcp", u.Host)
	if err != nil {
		return Unknown, err
	}
	_, _ = io.WriteString(conn, "GET /version HTTP/1.0\r\n\r\n") // the read fails too
	const badRequest, tlsAlert = "HTTP/1.0 400", 0x15
	received := bufio.NewReader(io.LimitReader(conn, maxResponseSize))
	start, _ := received.Peek(len(badRequest)) // a port with TLS may reset the connection
	switch {
	case len(start) == 0 && ctx.Err() != nil:
		return Unknown, ctx.Err()
	case len(start) == 0, start[0] == tlsAlert, bytes.HasSuffix(start, []byte(" 400")):
		return Closed, errRequiresTLS
	case bytes.HasSuffix(start, []byte(" 404")):
		return Closed, errOtherService
	}
	err = errNotEtcd
	if bytes.HasPrefix(start, []byte("HTTP/")) { // a frame of HTTP/2 has no line end, so the parser would wait for one
		err = readVersion(received)
	}
	if err == nil || respondsByGRPC(ctx, u, insecure.NewCredentials()) {
		return Open, nil
	}
	return Unknown, err
}

const maxResponseSize = 64 << 10

func readVersion(received *bufio.Reader) error {
	response, err := http.ReadResponse(received, nil)
	if err != nil {
		return errNotEtcd
	}
	defer response.Body.Close()
	return checkVersion(response)
}

// checkVersion returns an error unless the response has etcd's version.
func checkVersion(response *http.Response) error {
	var versions struct {
		Server string `json:"etcdserver"`
	}
	err := json.NewDecoder(io.LimitReader(response.Body, maxResponseSize)).Decode(&versions)
	if err != nil || versions.Server == "" {
		return fmt.Errorf("%w, and has the status %d", errNotEtcd, response.StatusCode)
	}
	return nil
}

// respondsByGRPC reports whether etcd returns its member list or one of its own errors, as a learner does. That finds
// a port or a proxy that serves only gRPC. A request for the status could crash a member during its removal.
func respondsByGRPC(ctx context.Context, u *url.URL, creds credentials.TransportCredentials) bool {
	conn, err := grpc.NewClient("passthrough:///"+u.Host, grpc.WithTransportCredentials(creds), grpc.WithNoProxy())
	if err != nil {
		return false
	}
	defer conn.Close()
	_, err = pb.NewClusterClient(conn).MemberList(ctx, new(pb.MemberListRequest))
	return err == nil || classify.FromServer(err)
}

func unverified() *tls.Config {
	return &tls.Config{InsecureSkipVerify: true} //nolint:gosec // no secret is sent
}

// Handshake returns the certificates of the server at a peer URL, and whether that server requests a client certificate
// and responds to cert with an alert. If it closes the connection instead, the error is a [classify.ClosedAfterHandshakeError].
func Handshake(ctx context.Context, peerURL string, cert *tls.Certificate) (chain []*x509.Certificate, rejected bool, _ error) {
	if !isHTTPS(peerURL) {
		return nil, false, nil
	}
	var requested atomic.Bool
	chain, err := getVersion(ctx, peerURL, cert, &requested, func(*http.Response) error { return nil })
	if requested.Load() && ctx.Err() == nil && classify.ConnectionClosed(err) {
		err = &classify.ClosedAfterHandshakeError{Err: err}
	}
	return chain, requested.Load() && classify.ClientCertRejected(err), err
}

// getVersion returns the certificates of the server at an https URL, and records whether that server requests one.
// It sends a request, because with TLS 1.3 an alert arrives after the client's handshake. It passes the response to check.
func getVersion(
	ctx context.Context, rawURL string, cert *tls.Certificate, requested *atomic.Bool, check func(*http.Response) error,
) ([]*x509.Certificate, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, rawURL+"/version", nil)
	if err != nil {
		return nil, err
	}
	config := unverified()
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		requested.Store(true)
		return cert, nil
	}
	transport := http.Transport{DisableKeepAlives: true, DialContext: dialUntil(ctx), TLSClientConfig: config}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	return response.TLS.PeerCertificates, check(response)
}

// dialUntil returns a dialler whose connections end with ctx. net/http continues a handshake after its request
// has ended, and the kernel of a frozen server would keep that connection open forever.
func dialUntil(ctx context.Context) func(context.Context, string, string) (net.Conn, error) {
	return func(_ context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		if err == nil {
			context.AfterFunc(ctx, func() { _ = conn.Close() })
		}
		return conn, err
	}
}
