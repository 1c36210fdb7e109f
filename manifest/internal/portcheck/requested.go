package portcheck

import (
	"github.com/etcdjoin/etcdjoin/cluster"
)

// WithoutRequested returns s and its member m without each port that the requested settings open at least as far.
func (s Server) WithoutRequested(requested Server, m cluster.Member) (Server, cluster.Member) {
	now, wanted := s.ports(), requested.ports()
	isRequested := func(i int) bool { return wanted[i].isOpen() && now[i].exposure() <= wanted[i].exposure() }
	const client, peer = 0, 1
	if isRequested(client) {
		s.ListenClient, s.ListenClientHTTP, m.ClientURLs = nil, nil, nil
	}
	if isRequested(peer) {
		s.ListenPeer, m.PeerURLs = nil, nil
	}
	return s, m
}
