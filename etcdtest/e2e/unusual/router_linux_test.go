package unusual_test

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/manifest"
)

// This file has the ways in which the router forwards another address to a host.

func (h host) publicAddress() string  { return fmt.Sprint("198.51.100.", h.number) }
func (h host) ingressAddress() string { return fmt.Sprint("203.0.113.", h.number) }

// forwardPublicAddress translates between the host's address and its public one. The host can reach its own public address too.
func forwardPublicAddress(s *site, h host) {
	s.onRouter(append(h.variables(), "PUBLIC="+h.publicAddress()), `nft "table ip $NAME {
		chain in { type nat hook prerouting priority -100; ip daddr $PUBLIC dnat to $ADDRESS; }
		chain out { type nat hook postrouting priority 100; ip saddr $ADDRESS snat to $PUBLIC; }
	}"`)
}

// behindIngress advertises the ingress as the only client URL. The ingress reads the readiness from the metrics port.
func behindIngress(h *host) {
	withTLS(h)
	withMetricsOnAddress(h)
	h.spec.ListenClientURLs = []string{h.clientURL}
	h.clientURL = "https://" + h.ingressAddress() + ":2379"
	h.spec.AdvertiseClientURLs = []string{h.clientURL}
}

func issueCertificateForIngress(p *program) error {
	return issue(p.spec.PeerTLS, p.address, p.ingressAddress())
}

// startIngress passes TLS through to the host's client port while its /readyz succeeds, which excludes a learner.
// Otherwise the ingress responds itself, with a trusted certificate and the status 503, and requires no client certificate.
//
// The ingress of the second host always forwards. The quorum of two depends on that member, so Join promotes it only
// after its client port has responded.
func startIngress(s *site, h host) {
	s.onRouter(nil, "ip address add "+h.ingressAddress()+"/32 dev lo")
	front, err := net.Listen("tcp", h.ingressAddress()+":2379")
	require.NoError(s.t, err)
	s.t.Cleanup(func() { _ = front.Close() })
	unavailable := startUnavailablePage(s, h)
	go func() {
		for client, err := front.Accept(); err == nil; client, err = front.Accept() {
			go func() {
				if h.number == 2 || isReady(h.spec.MetricsURLs[0]) {
					forward(client, h.address+":2379")
				} else {
					forward(client, unavailable)
				}
			}()
		}
	}()
}

func startUnavailablePage(s *site, h host) (address string) {
	files := manifest.TLS{CertFile: h.dir + "-ingress.crt", KeyFile: h.dir + "-ingress.key"}
	require.NoError(s.t, issue(files, h.ingressAddress()))
	certificate, err := tls.LoadX509KeyPair(files.CertFile, files.KeyFile)
	require.NoError(s.t, err)
	page := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Connection", "close") // the next request may find a backend
		http.Error(w, "no ready backend", http.StatusServiceUnavailable)
	}))
	page.EnableHTTP2 = true
	page.TLS = &tls.Config{Certificates: []tls.Certificate{certificate}, NextProtos: []string{"h2", "http/1.1"}}
	page.StartTLS()
	s.t.Cleanup(page.Close)
	return page.Listener.Addr().String()
}

func isReady(url string) bool {
	probe := http.Client{Timeout: time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := probe.Get(url + "/readyz")
	if err != nil {
		return false
	}
	defer response.Body.Close()
	return response.StatusCode == http.StatusOK
}

func forward(client net.Conn, address string) {
	defer client.Close()
	backend, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	go func() {
		defer backend.Close()
		_, _ = io.Copy(backend, client)
	}()
	_, _ = io.Copy(client, backend)
}
