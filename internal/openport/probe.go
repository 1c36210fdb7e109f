package openport

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"sync/atomic"

	"github.com/etcdjoin/etcdjoin/internal/classify"
)

// Access is the response of a URL to a client without a certificate.
type Access int

// The responses.
const (
	Unknown   Access = iota // the request has timed out, or has failed for another reason
	Closed                  // nothing listens there, or the http URL leads to a port that requires TLS or serves only metrics
	Protected               // the server requires a certificate
	Open
)

// Probe requests the version at a URL without credentials. The error is the reason for Unknown or Closed.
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
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		TLSHandshakeDone: func(_ tls.ConnectionState, err error) { connected.Store(err == nil) },
	})
	_, err := getVersion(ctx, u.String(), new(tls.Certificate), &requested)
	switch {
	case err == nil, connected.Load() && !requested.Load(): // a port that serves only gRPC closes the connection after the handshake
		return Open, nil
	case requested.Load() && classify.ClientCertRejected(err):
		return Protected, nil
	}
	return Unknown, err
}

var (
	errRequiresTLS  = errors.New("the port requires TLS")
	errOtherService = errors.New("the port serves neither clients nor peers")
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
	start, _ := io.ReadAll(io.LimitReader(conn, int64(len(badRequest)))) // a port with TLS may reset the connection
	switch {
	case len(start) == 0 && ctx.Err() != nil:
		return Unknown, ctx.Err()
	case len(start) == 0, start[0] == tlsAlert, bytes.HasSuffix(start, []byte(" 400")):
		return Closed, errRequiresTLS
	case bytes.HasSuffix(start, []byte(" 404")):
		return Closed, errOtherService
	}
	return Open, nil
}

// Handshake returns the certificates of the server at a peer URL, and whether that server requests a client certificate
// and responds to cert with an alert.
func Handshake(ctx context.Context, peerURL string, cert *tls.Certificate) (chain []*x509.Certificate, rejected bool, _ error) {
	if !isHTTPS(peerURL) {
		return nil, false, nil
	}
	var requested atomic.Bool
	chain, err := getVersion(ctx, peerURL, cert, &requested)
	return chain, requested.Load() && classify.ClientCertRejected(err), err
}

// getVersion returns the certificates of the server at an https URL, and records whether that server requests one.
// It sends a request, because with TLS 1.3 an alert arrives after the client's handshake.
func getVersion(ctx context.Context, rawURL string, cert *tls.Certificate, requested *atomic.Bool) ([]*x509.Certificate, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, rawURL+"/version", nil)
	if err != nil {
		return nil, err
	}
	transport := http.Transport{DisableKeepAlives: true, DialContext: dialUntil(ctx), TLSClientConfig: &tls.Config{
		InsecureSkipVerify: true, //nolint:gosec // no secret is sent, and the response is ignored
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			requested.Store(true)
			return cert, nil
		},
	}}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	return response.TLS.PeerCertificates, nil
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
