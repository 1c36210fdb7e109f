// Package address splits and compares the URLs in etcd's settings. Unlike package peerurl, it accepts any text, because a
// file can have a variable or a port that no member could use. It takes the meaning of a host from that package.
package address

import (
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/etcdjoin/etcdjoin/internal/peerurl"
)

// First parses the first URL. It returns nil unless that URL has a host and a port.
func First(raw []string) *url.URL {
	if len(raw) == 0 {
		return nil
	}
	u, err := url.Parse(raw[0])
	if err != nil || u.Hostname() == "" || u.Port() == "" {
		return nil
	}
	return u
}

// TCP parses a URL. The result is empty for a Unix socket or an invalid URL.
func TCP(raw string) *url.URL {
	if u := First([]string{raw}); u != nil && !strings.HasPrefix(u.Scheme, "unix") {
		return u
	}
	return &url.URL{}
}

// Host returns the host of a TCP URL; "" for any other text.
func Host(raw string) string { return TCP(raw).Hostname() }

// HasName reports whether a URL has a DNS name, which etcd refuses in listen URLs.
func HasName(raw string) bool {
	host := Host(raw)
	return host != "" && host != "localhost" && net.ParseIP(host) == nil
}

// LoopbackFor returns the loopback address in the IP family of host. An IPv6-only node may lack
// 127.0.0.1.
func LoopbackFor(host string) string {
	if addr, err := netip.ParseAddr(host); err == nil && addr.Unmap().Is6() {
		return "::1"
	}
	return "127.0.0.1"
}

// JoinPort is like net.JoinHostPort, but adds brackets only to a valid IPv6 address.
func JoinPort(host, port string) string {
	if addr, err := netip.ParseAddr(host); err == nil && addr.Is6() {
		host = "[" + host + "]"
	}
	return host + ":" + port
}

// Dialled replaces localhost, 0.0.0.0 and :: with the loopback address that a connection to them reaches.
func Dialled(host string) string {
	if strings.EqualFold(host, "localhost") || net.ParseIP(host).IsUnspecified() {
		return LoopbackFor(host)
	}
	return host
}

// IsOwn reports whether host is the IP address of a local network interface.
func IsOwn(host string) bool {
	local, _ := net.InterfaceAddrs() // after an error, the settings alone decide
	return slices.ContainsFunc(local, func(a net.Addr) bool {
		network, ok := a.(*net.IPNet)
		return ok && network.IP.Equal(net.ParseIP(host))
	})
}

// CanBind reports whether host is an IP address on which this host can listen. Unlike IsOwn, it needs no netlink
// socket, which a hardened unit may forbid.
func CanBind(host string) bool {
	ip, err := netip.ParseAddr(host)
	if err != nil || ip.IsUnspecified() {
		return false
	}
	socket, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(ip, 0)))
	return err == nil && socket.Close() == nil
}

// Accepts reports whether a listener covers the address and port of u.
func Accepts(listener, u *url.URL) bool {
	samePort := u.Port() != "" && listener.Port() == u.Port()
	coversHost := SameHost(listener, u) || IsWildcard(listener)
	return samePort && coversHost
}

// IsWildcard reports whether the host of u is 0.0.0.0 or [::].
func IsWildcard(u *url.URL) bool { return net.ParseIP(u.Hostname()).IsUnspecified() }

// All returns the result of TCP for each URL.
func All(raw []string) (urls []*url.URL) {
	for _, text := range raw {
		urls = append(urls, TCP(text))
	}
	return urls
}

// SameHost reports whether two URLs have the same host, in any spelling.
func SameHost(a, b *url.URL) bool {
	return peerurl.OfHost(a.Hostname()).Host() == peerurl.OfHost(b.Hostname()).Host()
}

// IsLoopback reports whether only this machine can reach a URL.
func IsLoopback(raw string) bool {
	return strings.HasPrefix(raw, "unix") || peerurl.OfHost(Host(raw)).Loopback()
}

// IsLocalhost is like IsLoopback, but false for addresses such as 127.0.0.2, with which a cluster on one machine
// tells its members apart.
func IsLocalhost(raw string) bool {
	return strings.HasPrefix(raw, "unix") || peerurl.OfHost(Host(raw)).Localhost()
}

// IsLocal reports whether the other members cannot reach a URL of the member with these peer URLs.
func IsLocal(raw string, peerURLs []string) bool {
	return IsLocalhost(raw) || IsLoopback(raw) && slices.ContainsFunc(peerURLs, peerurl.Routable)
}
