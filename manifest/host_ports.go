package manifest

import (
	"context"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/etcdjoin/etcdjoin/manifest/internal/setting"
)

// nonPeerPorts lists the settings of the listeners that serve no peers.
var nonPeerPorts = []struct{ kind, setting string }{
	{"client", listenClient},
	{"client", "listen-client-http-urls"},
	{"metrics", "listen-metrics-urls"},
}

// checkPeerPorts refuses a peer URL that leads to the member's client or metrics listener. It only
// warns if a proxy may forward that URL to another port.
func (h hostSettings) checkPeerPorts(ctx context.Context, peerURLs []string) error {
	for _, port := range nonPeerPorts {
		for _, listener := range h.urls(port.setting) {
			for _, peer := range mapped(peerURLs, tcpURL) {
				if !accepts(listener, peer) {
					continue
				}
				err := fmt.Errorf("%s is this member's %s port (%s has %s): pass a URL with its peer port, usually 2380",
					peer, port.kind, port.setting, listener)
				if sameHost(listener, peer) || h.arrivesAtSamePort(peer) {
					return err
				}
				warnf(ctx, "unless it is forwarded to another port, %w", err)
			}
		}
	}
	return nil
}

// checkPeerScheme refuses a peer URL whose port has only a listener with the other scheme. It only
// warns if a proxy may add or remove TLS.
func (h hostSettings) checkPeerScheme(ctx context.Context, peerURLs []string) error {
	for _, peer := range mapped(peerURLs, tcpURL) {
		listeners := filter(h.urls(listenPeer), func(u *url.URL) bool { return accepts(u, peer) })
		schemeMatches := slices.ContainsFunc(listeners, func(u *url.URL) bool { return u.Scheme == peer.Scheme })
		if len(listeners) == 0 || schemeMatches {
			continue
		}
		err := fmt.Errorf("%s and this member's %s %s have different schemes: correct one of them", peer, listenPeer, listeners[0])
		if sameHost(listeners[0], peer) {
			return err
		}
		warnf(ctx, "unless a proxy adds or removes TLS, %w", err)
	}
	return nil
}

// urls returns the URLs in a setting. An entry is empty for a Unix socket or an invalid URL.
func (h hostSettings) urls(name string) []*url.URL {
	return mapped(setting.SplitList(h.spec.get(name)), tcpURL)
}

// arrivesAtSamePort reports whether a connection to peer is known to reach this host at peer's port.
func (h hostSettings) arrivesAtSamePort(peer *url.URL) bool {
	sharesHostOrPort := func(u *url.URL) bool { return sameHost(u, peer) || u.Port() == peer.Port() }
	matchesPeerListener := slices.ContainsFunc(h.urls(listenPeer), sharesHostOrPort)
	advertisedToClients := slices.ContainsFunc(h.urls(advertiseClient), func(u *url.URL) bool { return accepts(u, peer) })
	return matchesPeerListener || advertisedToClients || isInterfaceAddress(peer.Hostname())
}

// isInterfaceAddress reports whether host is the IP address of a local network interface.
func isInterfaceAddress(host string) bool {
	local, _ := net.InterfaceAddrs() // after an error, the settings alone decide
	return slices.ContainsFunc(local, func(a net.Addr) bool {
		network, ok := a.(*net.IPNet)
		return ok && network.IP.Equal(net.ParseIP(host))
	})
}

// accepts reports whether a listener covers the address and port of u.
func accepts(listener, u *url.URL) bool {
	samePort := u.Port() != "" && listener.Port() == u.Port()
	coversHost := sameHost(listener, u) || hasWildcardHost(listener)
	return samePort && coversHost
}

// hasWildcardHost reports whether the host of u is 0.0.0.0 or [::].
func hasWildcardHost(u *url.URL) bool { return net.ParseIP(u.Hostname()).IsUnspecified() }

func sameHost(a, b *url.URL) bool {
	ip := net.ParseIP(a.Hostname())
	sameIP := ip != nil && ip.Equal(net.ParseIP(b.Hostname())) // an IPv6 address has several spellings
	return sameIP || strings.EqualFold(a.Hostname(), b.Hostname())
}
