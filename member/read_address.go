package member

import (
	"context"
	"slices"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/peerurl"
)

// hasNotMoved returns Case.HasNotMoved. With Config.UpdateAddress, an address that is forwarded to this host counts as its own.
func (r *reader) hasNotMoved(ctx context.Context, c decide.Case) bool {
	listed := decide.ListedURLs(c)
	if lacks := r.ask.HasNotMoved(ctx, listed, c.PeerURLs); !lacks || !c.Policy.UpdateAddress {
		return lacks
	}
	gained := peerurl.Without(c.PeerURLs, listed)
	mayListen := c.LaunchedID() == 0 // a starting etcd needs its port
	forwarded := r.ask.Forwarded(ctx, gained, listed, mayListen)
	return r.ask.HasNotMoved(ctx, listed, peerurl.Without(gained, forwarded)) && !r.respondsAtAll(ctx, c, slices.Concat(listed, gained))
}

// respondsAtAll reports whether the member in this host's data responds at each of the URLs. Its server then holds
// the port, so no other listener can show where a connection arrives.
func (r *reader) respondsAtAll(ctx context.Context, c decide.Case, urls []string) bool {
	if c.ReadErr != nil { // the request needs the cluster's ID
		return false
	}
	responders := r.ask.Responders(ctx, c.Snapshot, c.Data.MemberID, urls)
	return !slices.ContainsFunc(urls, func(url string) bool { return responders[url] != cluster.ExpectedMember })
}
