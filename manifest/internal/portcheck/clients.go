package portcheck

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	"github.com/etcdjoin/etcdjoin/manifest/internal/address"
	"github.com/etcdjoin/etcdjoin/manifest/internal/finding"
	"github.com/etcdjoin/etcdjoin/version"
)

// This file refuses the settings with which a rollout would lock the applications out.

// CheckKeepsClients returns an error if a Restart would close all client URLs at which the voter old serves with the settings now.
// No application can have moved to the new URLs, because they do not work yet.
func (s Server) CheckKeepsClients(old cluster.Seen, now Server) error {
	serves := old.Liveness == cluster.Alive && old.Way == cluster.ClientPort && len(old.ClientURLs) > 0
	if !serves {
		return nil
	}
	isKept := func(clientURL string) bool {
		mayUseLocalProxy := slices.Contains(s.ClientURLs, clientURL) && !now.listensForClientsAt(clientURL)
		return mayUseLocalProxy || mayLeadElsewhere(clientURL, old.PeerURLs) || s.listensForClientsAt(clientURL)
	}
	if slices.ContainsFunc(slices.Concat(old.ClientURLs, old.Target.Known), isKept) {
		return nil
	}
	return reason.Advise(fmt.Errorf("the new settings would lock out the applications that use %s", reason.Shown(strings.Join(old.ClientURLs, ","))),
		`keep the old URLs beside the new ones, also in `+listenClient+`, as in "Change the client URLs"; `+ForceHint)
}

// mayLeadElsewhere reports whether a client URL of the member with these peer URLs may lead to a socket file, or to a proxy on another host.
func mayLeadElsewhere(clientURL string, peerURLs []string) bool {
	u := address.TCP(clientURL)
	onPeerHost := slices.ContainsFunc(peerURLs, func(peer string) bool { return address.SameHost(address.TCP(peer), u) })
	onOtherHost := !address.IsLoopback(clientURL) && !onPeerHost && !address.IsOwn(u.Hostname())
	return u.Host == "" || onOtherHost
}

// listensForClientsAt reports whether a listener may fit the client URL.
func (s Server) listensForClientsAt(clientURL string) bool {
	u := address.TCP(clientURL)
	return slices.ContainsFunc(s.urls(listenClient), func(l *url.URL) bool {
		mayBeSameHost := address.IsWildcard(l) || address.HasName(clientURL) || address.SameHost(l, u) || address.Dialled(l.Hostname()) == address.Dialled(u.Hostname())
		return l.Scheme == u.Scheme && l.Port() == u.Port() && mayBeSameHost
	})
}

// servesOneScheme holds the releases in which a race at the start usually locks out the clients that use http, if
// their listener also serves https.
var servesOneScheme = version.MustRange("3.4 to 3.4.24, 3.5 to 3.5.7")

// CheckBothSchemes finds a client port that has http and https, but would serve only https. running is the release of
// the voter that the server succeeds, and release returns its own; both are zero if they are unknown.
func (s Server) CheckBothSchemes(running version.Version, release func() version.Version) error {
	listeners := s.urls(listenClient)
	i := slices.IndexFunc(listeners, func(a *url.URL) bool {
		return a.Scheme == "http" && slices.ContainsFunc(listeners, func(b *url.URL) bool { return b.Scheme == "https" && b.Host == a.Host })
	})
	if i < 0 {
		return nil
	}
	onlyGRPC := len(s.urls(listenClientHTTP)) > 0 // etcd gives such a port only to its gRPC server for TLS
	if !onlyGRPC && !servesOneScheme.Has(cmp.Or(release(), running)) {
		return nil
	}
	err := reason.Advise(fmt.Errorf("%s shares its port with https, which locks out the clients that use http: "+
		"etcd serves both only from 3.4.25 and 3.5.8, and only without listen-client-http-urls", listenURL{listenClient, listeners[i]}),
		"give https another port, or remove the http URL if no application uses it")
	return finding.CertainIf(!running.IsZero(), finding.As(finding.InSettings, err)) // a stopped voter has no clients to lose
}
