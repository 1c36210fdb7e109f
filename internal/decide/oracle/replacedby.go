package oracle

import (
	"slices"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/peerurl"
)

// ReplacedBy returns the listed member that may be running on the host of a removed member.
// urls are the host's peer URLs; held is the member in its data directory, 0 if unknown.
//
// A member that has not published its name counts too, because its server may be booting.
// While the directory holds the removed member, any server on it runs as that member.
func ReplacedBy(members []cluster.Member, removed, held cluster.ID, urls []string) (cluster.Member, bool) {
	if held == removed {
		return cluster.Member{}, false
	}
	onHost := func(listed string) bool {
		return slices.ContainsFunc(urls, func(u string) bool { return peerurl.Same(u, listed) })
	}
	for _, m := range members {
		if m.ID != removed && (m.ID == held || slices.ContainsFunc(m.PeerURLs, onHost)) {
			return m, true
		}
	}
	return cluster.Member{}, false
}
