// Package portcheck checks the ports and TLS files of this host's etcd before its start. It knows no form of file and
// no supervisor. Each check returns findings; see package finding.
package portcheck

import (
	"net/url"
	"slices"

	"github.com/etcdjoin/etcdjoin/manifest/internal/address"
)

// A Server holds the URLs and TLS files with which etcd starts on this host. The zero value has no port.
type Server struct {
	PeerURLs, ClientURLs                                      []string // the advertised URLs
	ListenPeer, ListenClient, ListenClientHTTP, ListenMetrics []string
	ClientTLS, PeerTLS                                        TLS

	Known        bool // false if the settings are missing or unreadable
	ReusesPort   bool // socket-reuse-port is set
	MayReusePort bool // only the supervisor knows the value of that setting
	// OnHost returns the host's path for a path of etcd. Nil means that both are the same.
	OnHost func(path string) (_ string, found bool)
}

// TLS has the fields of manifest.TLS.
type TLS struct {
	CertFile, KeyFile             string
	TrustedCAFile                 string
	ClientCertAuth                bool
	ClientCertFile, ClientKeyFile string
	Auto                          bool
}

// The settings with listen URLs, as errors name them.
const (
	listenPeer       = "listen-peer-urls"
	listenClient     = "listen-client-urls"
	listenClientHTTP = "listen-client-http-urls"
	listenMetrics    = "listen-metrics-urls"
)

var listenSettings = []string{listenPeer, listenClient, listenClientHTTP, listenMetrics}

// urls returns the URLs in one of the listenSettings. An entry is empty for a Unix socket or an invalid URL.
func (s Server) urls(setting string) []*url.URL {
	lists := [][]string{s.ListenPeer, s.ListenClient, s.ListenClientHTTP, s.ListenMetrics}
	return address.All(lists[slices.Index(listenSettings, setting)])
}

// Listeners returns all listen URLs.
func (s Server) Listeners() []*url.URL {
	return address.All(slices.Concat(s.ListenPeer, s.ListenClient, s.ListenClientHTTP, s.ListenMetrics))
}

func (s Server) onHost(path string) (_ string, found bool) {
	if s.OnHost == nil {
		return path, true
	}
	return s.OnHost(path)
}
