package peerurl

import (
	"cmp"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// normalHost returns the normal form of the host in "host:port". If the host is invalid,
// fault describes the problem.
func normalHost(hostport string) (host, fault string) {
	host = hostport
	if i := strings.LastIndexByte(hostport, ':'); i > strings.LastIndexByte(hostport, ']') {
		host = hostport[:i]
	}
	if inner, ok := strings.CutPrefix(host, "["); ok {
		return normalIPv6(strings.TrimSuffix(inner, "]"))
	}
	switch addr, err := netip.ParseAddr(host); {
	case err == nil && addr.Is4():
		return addr.String(), ""
	case strings.Contains(host, ":"):
		return "", "an IPv6 address needs brackets"
	}
	return normalName(host)
}

// normalIPv6 returns the canonical form of an address. An IPv4-mapped address becomes IPv4, because
// both reach the same socket. A zone keeps its case, because it names an interface.
func normalIPv6(inner string) (host, fault string) {
	addr, err := netip.ParseAddr(inner)
	if err != nil || addr.Is4() {
		return "", "the text in brackets must be an IPv6 address"
	}
	return addr.Unmap().String(), ""
}

// normalName returns a host name in lower case without a trailing dot. Like Go's resolver, it
// allows only ASCII letters, digits, dashes and underscores. It rejects a numeric last label,
// because resolvers disagree on the meaning of 127.1, 0x7f000001 or 010.0.0.1.
func normalName(host string) (name, fault string) {
	name = strings.ToLower(strings.TrimSuffix(host, "."))
	if name == "" {
		return "", "it is missing"
	}
	labels := strings.Split(name, ".")
	for _, label := range labels {
		if label == "" || strings.ContainsFunc(label, notInName) {
			return "", "a name must be labels of ASCII letters, digits and dashes between dots"
		}
	}
	if isNumber(labels[len(labels)-1]) {
		return "", "an IPv4 address must be four decimal numbers without leading zeros"
	}
	return name, ""
}

func notInName(r rune) bool {
	return (r < 'a' || r > 'z') && (r < '0' || r > '9') && r != '-' && r != '_'
}

// isNumber reports whether a resolver might take a label for a number.
func isNumber(label string) bool {
	if strings.Trim(label, "0123456789") == "" {
		return true
	}
	hex, ok := strings.CutPrefix(label, "0x")
	return ok && strings.Trim(hex, "0123456789abcdef") == ""
}

// normalPort returns a port's number without leading zeros.
func normalPort(port string) (normal, fault string) {
	if port == "" {
		return "", "it is missing"
	}
	n, err := strconv.ParseUint(port, 10, 16)
	if err != nil || n == 0 {
		return "", "must be from 1 to 65535"
	}
	return strconv.FormatUint(n, 10), ""
}

// OfHost returns a URL that has only this host, which lacks brackets. An invalid host is only converted to lower case.
func OfHost(host string) URL {
	normal, _ := normalHost(net.JoinHostPort(host, "1"))
	return URL{host: cmp.Or(normal, strings.ToLower(host))}
}

// Unspecified reports whether the host means "all addresses of this machine". Other members cannot
// dial it.
func (u URL) Unspecified() bool {
	addr, ok := u.addr()
	return ok && addr.IsUnspecified()
}

// Loopback reports whether only processes of the same machine can reach the URL:
// a loopback address, the name localhost or a subdomain of it, or a unix socket.
func (u URL) Loopback() bool {
	if addr, ok := u.addr(); ok {
		return addr.IsLoopback()
	}
	return u.Unix() || u.host == "localhost" || strings.HasSuffix(u.host, ".localhost")
}

// Localhost reports whether the host is localhost or one of its two addresses.
func (u URL) Localhost() bool { return sameHost(u, URL{host: "localhost"}) }

// HasName reports whether a TCP URL has a host name that is not localhost, instead of an IP address.
func HasName(raw string) bool {
	u := ParseEndpoint(raw)
	_, isAddress := u.addr()
	return u.host != "" && !u.Unix() && !isAddress && !u.Loopback()
}

func (u URL) addr() (netip.Addr, bool) {
	if u.Unix() {
		return netip.Addr{}, false
	}
	addr, err := netip.ParseAddr(u.host)
	return addr, err == nil
}

// OnlyLocal reports whether other machines can use a member's peer URLs but none of its client
// URLs. It is false for a cluster that runs entirely on loopback addresses.
func OnlyLocal(clientURLs, peerURLs []string) bool {
	return !slices.ContainsFunc(clientURLs, Routable) && slices.ContainsFunc(peerURLs, Routable)
}

// Routable reports whether a URL leads to the same server from every machine.
func Routable(raw string) bool {
	u, err := Parse(raw)
	return err != nil || !u.Loopback() && !u.Unspecified()
}
