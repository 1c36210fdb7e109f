// Package peerurl is the one place that compares peer URLs.
//
// etcd compares URLs byte by byte. One server can thus be listed under two spellings, and a server
// must start with exactly the string that was added. A URL therefore has two forms here. [URL.Raw]
// is the caller's spelling, used for requests, files and flags. [URL.String] is the normal form,
// used only for comparison.
//
// [Parse] accepts the same URLs as etcd's types.NewURLs (client/pkg/v3/types, the same in 3.4 to
// 3.7: http, https, unix, unixs; a host and a port; no path), except those that are unusable for
// listening or dialling. [Check] validates the joiner's URLs against those of the other members.
package peerurl

import (
	"cmp"
	"net"
	"net/url"
	"strings"

	"github.com/etcdjoin/etcdjoin/internal/oversize"
)

// URL is a peer URL. It is comparable, but == compares the raw forms as well;
// compare [URL.String], or use [Same].
type URL struct {
	raw    string
	normal string
	scheme string
	host   string // normal form without brackets; host and path for unix sockets
	port   string // without leading zeros; empty for unix sockets
}

// Parse reads one URL. Every error is a [*Error].
func Parse(raw string) (URL, error) {
	u, err := parseURL(raw)
	if err != nil {
		return URL{}, err
	}
	switch u.Scheme {
	case "http", "https":
		return parseTCP(raw, u)
	case "unix", "unixs":
		return parseUnix(raw, u)
	}
	return URL{}, refuse(raw, RuleScheme, u.Scheme)
}

// ParseEndpoint is like [Parse] for a client's endpoint, which may lack its scheme or end with a slash.
// The result is zero if the endpoint is invalid.
func ParseEndpoint(raw string) URL {
	if !strings.Contains(raw, "://") {
		raw = "http://" + raw
	}
	u, _ := Parse(strings.TrimSuffix(raw, "/"))
	return u
}

// ParseList reads a comma-separated list, as in etcd's flags. It ignores space
// around a URL and rejects duplicates.
func ParseList(list string) ([]URL, error) {
	if oversize.Is(list) {
		return nil, refuse(list, RuleLength, "")
	}
	parts := strings.Split(list, ",")
	urls := make([]URL, len(parts))
	seen := make(map[string]bool, len(parts))
	for i, raw := range parts {
		u, err := Parse(strings.TrimSpace(raw))
		if err != nil {
			if rest := strings.Join(parts[i:], ","); strings.Contains(rest, "@") { // raw may be the start of a password with a comma
				_, whole := Parse(strings.TrimSpace(rest))
				err = cmp.Or(whole, err)
			}
			return nil, err
		}
		if seen[u.String()] {
			return nil, refuse(u.raw, RuleTwice, "")
		}
		seen[u.String()] = true
		urls[i] = u
	}
	return urls, nil
}

// Strings returns the URLs as they were given, for use in requests and files.
func Strings(urls []URL) []string {
	raw := make([]string, len(urls))
	for i, u := range urls {
		raw[i] = u.raw
	}
	return raw
}

// Raw returns the URL as it was given.
func (u URL) Raw() string { return u.raw }

// Scheme is http, https, unix or unixs.
func (u URL) Scheme() string { return u.scheme }

// Unix reports whether the URL is a socket in the file system.
func (u URL) Unix() bool { return u.scheme == "unix" || u.scheme == "unixs" }

// Host returns the normal form of the host: a name in lower case without its trailing
// dot, or an address without brackets. For a unix socket, it returns host and path.
func (u URL) Host() string { return u.host }

// HostPort returns the normalized host and port, ready to be dialled.
func (u URL) HostPort() string {
	if u.Unix() {
		return u.host
	}
	return net.JoinHostPort(u.host, u.port)
}

// String returns the normal form, for comparison only.
func (u URL) String() string { return u.normal }

// parseURL checks the rules that apply to all schemes.
func parseURL(raw string) (*url.URL, error) {
	switch {
	case raw == "":
		return nil, refuse(raw, RuleEmpty, "")
	case oversize.Is(raw):
		return nil, refuse(raw, RuleLength, "")
	case strings.TrimSpace(raw) != raw:
		return nil, refuse(raw, RuleSpace, "")
	case strings.Contains(raw, ","):
		return nil, refuse(raw, RuleComma, "")
	case strings.Contains(raw, "#"):
		return nil, refuse(raw, RuleFragment, "")
	case strings.Contains(raw, "?"):
		return nil, refuse(raw, RuleQuery, "")
	}
	u, err := url.Parse(raw)
	switch {
	case err != nil:
		return nil, syntaxError(raw, err)
	case u.User != nil:
		return nil, refuse(raw, RuleUser, "")
	}
	return u, nil
}

// parseUnix takes a socket's name as it is: file names are case-sensitive.
func parseUnix(raw string, u *url.URL) (URL, error) {
	name := u.Host + u.Path
	if strings.Trim(name, "/") == "" {
		return URL{}, refuse(raw, RuleHost, "a socket needs a name")
	}
	normal := url.URL{Scheme: u.Scheme, Host: u.Host, Path: u.Path}
	return URL{raw: raw, normal: normal.String(), scheme: u.Scheme, host: name}, nil
}

func parseTCP(raw string, u *url.URL) (URL, error) {
	if u.Path != "" {
		if u.Path == "/" {
			return URL{}, refuse(raw, RulePath, "give it without the slash at the end")
		}
		return URL{}, refuse(raw, RulePath, u.Path)
	}
	host, fault := normalHost(u.Host)
	if fault != "" {
		return URL{}, refuse(raw, RuleHost, fault)
	}
	port, fault := normalPort(u.Port())
	if fault != "" {
		return URL{}, refuse(raw, RulePort, fault)
	}
	normal := url.URL{Scheme: u.Scheme, Host: net.JoinHostPort(host, port)}
	return URL{raw: raw, normal: normal.String(), scheme: u.Scheme, host: host, port: port}, nil
}
