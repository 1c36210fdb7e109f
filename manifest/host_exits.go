package manifest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/etcdjoin/etcdjoin/internal/openport"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/manifest/internal/finding"
	"github.com/etcdjoin/etcdjoin/manifest/internal/setting"
)

// checkRunsWithTLS finds TLS settings with which etcd exits. It needs the settings from all files of the host.
// Edit and Validate see only a part, so they lack these rules.
func (h *hostFile) checkRunsWithTLS(_ context.Context, c hookCall) error {
	found := finding.All(c.next.checkCipherSuites(), c.next.checkPeerCertificateIsSet())
	if found == nil || !h.supervisor.launch(c.next).hasAllSettings {
		return nil
	}
	return found
}

// http2Suites holds the cipher suites of which Go's HTTP/2 server requires one.
var http2Suites = []string{"TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"}

// checkCipherSuites returns an error if a client port serves HTTP with TLS, and cipher-suites lacks the http2Suites.
// With listen-client-http-urls, the other client ports serve only gRPC, which accepts any suite.
func (h hostSettings) checkCipherSuites() error {
	s, suites := h.ports(), setting.SplitList(h.spec.get("cipher-suites"))
	listeners := s.ListenClientHTTP
	if len(listeners) == 0 {
		listeners = s.ListenClient
	}
	suitsHTTP2 := func(suite string) bool { return slices.Contains(http2Suites, suite) }
	if len(suites) == 0 || slices.ContainsFunc(suites, suitsHTTP2) || len(openport.Secure(listeners)) == 0 {
		return nil
	}
	return reason.Advise(errors.New("etcd would exit, because cipher-suites lacks the suite that HTTP/2 requires"), "add "+strings.Join(http2Suites, " or "))
}

// checkPeerCertificateIsSet returns an error if a peer listener has https, and no setting provides its certificate.
func (h hostSettings) checkPeerCertificateIsSet() error {
	listeners, files := openport.Secure(h.spec.ListenPeerURLs), h.spec.PeerTLS
	if len(listeners) == 0 || files.Auto || files.CertFile != "" && files.KeyFile != "" {
		return nil
	}
	return reason.Advise(fmt.Errorf("etcd would exit, because %s has %s, and its settings lack a peer certificate or its key", listenPeer, reason.Shown(listeners[0])),
		"set "+openport.Peer.Flags())
}
