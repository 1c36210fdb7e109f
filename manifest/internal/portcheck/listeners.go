package portcheck

import (
	"context"
	"errors"
	"net"
	"net/url"
	"slices"
	"syscall"

	"github.com/etcdjoin/etcdjoin/manifest/internal/address"
	"github.com/etcdjoin/etcdjoin/manifest/internal/finding"
)

// TryListeners returns the listen URLs of a new server that this host lacks, or that another program than the former
// servers occupies. child is as in [Succession]. It returns nil if this program may be in another network namespace.
func (s Server) TryListeners(ctx context.Context, former []Server, child bool) error {
	start := Succession{Next: s, Running: Server{Known: true}, Child: child}
	for _, f := range former {
		start.Held = slices.Concat(start.Held, f.Listeners(), f.defaultListeners())
	}
	hasAddress := func(u *url.URL) bool { return isOwnAddress(ctx, u) }
	if !start.sharesNetwork(ctx) && !slices.ContainsFunc(address.All(s.PeerURLs), hasAddress) {
		return nil
	}
	return finding.All(start.tryListeners(ctx)...)
}

// defaultListeners returns the URLs on which etcd listens because its settings name none.
func (s Server) defaultListeners() []*url.URL {
	var urls []string
	if len(s.ListenClient) == 0 {
		urls = append(urls, "http://localhost:2379")
	}
	if len(s.ListenPeer) == 0 {
		urls = append(urls, "http://localhost:2380")
	}
	return address.All(urls)
}

// isOwnAddress reports whether u has an address that only this network namespace has.
func isOwnAddress(ctx context.Context, u *url.URL) bool {
	if !net.ParseIP(u.Hostname()).IsGlobalUnicast() {
		return false
	}
	err := bindListener(ctx, u)
	return err == nil || errors.Is(err, syscall.EADDRINUSE)
}
