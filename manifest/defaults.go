package manifest

import (
	"cmp"
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/etcdjoin/etcdjoin/manifest/internal/address"
	"github.com/etcdjoin/etcdjoin/version"
)

const (
	existing       = "existing"
	defaultDataDir = "/var/lib/etcd"
)

// A Default is a value that a [Spec] uses unless the caller sets another one, with the reason. It
// is omitted for versions that lack the setting.
type Default struct {
	Name, Value, Why string

	in version.Range // the versions that get this default; zero means all that have the setting
}

// Defaults lists the default settings of a Spec. Spec.Without and Spec.Bare disable them. For the
// defaults of the data directory, URLs and client-cert-auth, see the fields of [Spec] and [TLS].
func Defaults() []Default { return slices.Clone(defaults) }

var defaults = []Default{
	{
		Name: "initial-corrupt-check", Value: "true",
		Why: "a starting member exits before it serves clients if its data differs from that of its peers " +
			"(3.5.0 to 3.5.2 could lose applied transactions in a crash, etcd #13766; kubernetes #109074). " +
			"Cost: each restart stalls all writes while the other members hash their keys, about 1.5 s with 1.6 million keys, " +
			"and members that boot together wait for each other, about 14 s for three and 22 s for five; Spec.Without turns it off",
	},
	{
		Name: "pre-vote", Value: "true", in: version.MustRange("3.4"),
		Why: "a member that reconnects after a partition does not force an election; off by default in 3.4, on since 3.5",
	},
	{
		Name: "snapshot-count", Value: "10000",
		Why: "the default since 3.6; older releases keep 100000 entries in memory; kubeadm sets the same value",
	},
	{
		Name: "watch-progress-notify-interval", Value: "5s",
		Why: "the API server's watch cache gets a progress notification every 5 seconds instead of every 10 minutes (kubernetes #111383)",
	},
}

// withDefaults fills in empty fields with defaults or with values derived from other fields.
func (s Spec) withDefaults() Spec {
	if s.InitialClusterState == "" {
		s.InitialClusterState = existing
	}
	if s.Bare {
		return s
	}
	s.DataDir = cmp.Or(s.DataDir, defaultDataDir)
	s.ClientTLS.ClientCertAuth = s.ClientTLS.ClientCertAuth || s.ClientTLS.TrustedCAFile != ""
	s.PeerTLS.ClientCertAuth = s.PeerTLS.ClientCertAuth || s.PeerTLS.TrustedCAFile != ""
	return s.withURLs()
}

// withURLs derives each empty list of URLs. If that is impossible, the list stays empty and
// validation reports it.
func (s Spec) withURLs() Spec {
	if len(s.ListenPeerURLs) == 0 {
		s.ListenPeerURLs = s.AdvertisePeerURLs
	}
	if len(s.AdvertiseClientURLs) == 0 {
		s.AdvertiseClientURLs = clientURLs(s.AdvertisePeerURLs, s.ClientTLS)
	}
	if len(s.ListenClientURLs) == 0 {
		s.ListenClientURLs = listenClientURLs(s.AdvertiseClientURLs)
	}
	if len(s.MetricsURLs) == 0 && !slices.Contains(s.Without, "listen-metrics-urls") {
		s.MetricsURLs = metricsURLs(s.AdvertiseClientURLs)
	}
	return s
}

// clientURLs returns port 2379 on the host of the first peer URL, like kubeadm.
func clientURLs(peers []string, tls TLS) []string {
	u := address.First(peers)
	if u == nil {
		return nil
	}
	scheme := "http"
	if tls.CertFile != "" || tls.Auto {
		scheme = "https"
	}
	return []string{scheme + "://" + address.JoinPort(u.Hostname(), "2379")}
}

// listenClientURLs returns the advertised URLs plus a loopback URL for local tools.
func listenClientURLs(advertised []string) []string {
	u := address.First(advertised)
	if u == nil {
		return nil
	}
	loopback := u.Scheme + "://" + address.JoinPort(address.LoopbackFor(u.Hostname()), u.Port())
	collides := func(other *url.URL) bool {
		host := other.Hostname()
		return other.Port() == u.Port() && (strings.EqualFold(host, "localhost") && address.LoopbackFor(u.Hostname()) != "::1" || net.ParseIP(host).IsUnspecified())
	}
	if slices.Contains(advertised, loopback) || slices.ContainsFunc(address.All(advertised), collides) {
		return advertised
	}
	return append([]string{loopback}, advertised...)
}

// metricsURLs returns port 2381 on the loopback address, so that only this host can read the metrics.
// The URL uses http because the kubelet's probes have no client certificate.
func metricsURLs(advertised []string) []string {
	u := address.First(advertised)
	if u == nil {
		return nil
	}
	return []string{"http://" + address.JoinPort(address.LoopbackFor(u.Hostname()), "2381")}
}
