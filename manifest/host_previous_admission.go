package manifest

import (
	"encoding/pem"
	"slices"

	"github.com/etcdjoin/etcdjoin/internal/atomicfile"
	"github.com/etcdjoin/etcdjoin/internal/openport"
	"github.com/etcdjoin/etcdjoin/manifest/internal/address"
	"github.com/etcdjoin/etcdjoin/manifest/internal/setting"
	"github.com/etcdjoin/etcdjoin/manifest/internal/textfile"
)

// admitsMoreThan returns the names of the settings with which h admits clients that next keeps out.
func (h hostSettings) admitsMoreThan(next hostSettings) []string {
	values := func(s hostSettings, name string) []string { return setting.SplitList(s.spec.get(name)) }
	listeners := filter([]string{listenClient, "listen-client-http-urls", listenPeer, "listen-metrics-urls"}, func(name string) bool {
		return slices.ContainsFunc(openport.OnNetwork(values(h, name)), func(url string) bool { return !coversListener(values(next, name), url) })
	})
	authorities := filter([]string{"trusted-ca-file", "peer-trusted-ca-file"}, func(name string) bool {
		changed := next.spec.get(name) != "" && next.spec.get(name) != h.spec.get(name)
		return changed && !isPartOf(h.certificatesIn(name), next.certificatesIn(name))
	})
	restrictions := filter(admissionSettings, func(name string) bool {
		return next.spec.get(name) != "" && !isPartOf(values(h, name), values(next, name))
	})
	return slices.Concat(listeners, authorities, restrictions)
}

// isPartOf reports whether all has each of the values. It is false without values, because an unset restriction admits any client.
func isPartOf(values, all []string) bool {
	return len(values) > 0 && !slices.ContainsFunc(values, func(value string) bool { return !slices.Contains(all, value) })
}

// coversListener reports whether one of the listen URLs accepts the connections of listener.
func coversListener(urls []string, listener string) bool {
	want := address.TCP(listener)
	return slices.ContainsFunc(urls, func(url string) bool {
		u := address.TCP(url)
		return u.Scheme == want.Scheme && u.Port() == want.Port() && (address.IsWildcard(u) || address.SameHost(u, want))
	})
}

// certificatesIn returns the PEM blocks in the file that a setting names; nil if it is unset or unreadable.
func (h hostSettings) certificatesIn(name string) (all []string) {
	path, _ := h.onHost(h.spec.get(name))
	file, _ := atomicfile.Read(path, textfile.MaxSize) // an unreadable file has no block
	for block, rest := pem.Decode(file); block != nil; block, rest = pem.Decode(rest) {
		all = append(all, string(block.Bytes))
	}
	return all
}
