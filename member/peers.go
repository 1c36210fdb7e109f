package member

import "github.com/etcdjoin/etcdjoin/cluster"

// Peer is one name=URL pair of etcd's --initial-cluster.
type Peer struct {
	Name    string `json:"name"`
	PeerURL string `json:"peerURL"`
}

// Peers returns the initial cluster as pairs, for callers that render etcd's flags
// themselves. A member with several peer URLs has one pair for each URL.
func (s StartSpec) Peers() []Peer { return Peers(s.Members) }

// Peers returns one pair for each peer URL of the members. The name of an unstarted member is empty.
func Peers(members []cluster.Member) []Peer {
	var peers []Peer
	for _, m := range members {
		for _, url := range m.PeerURLs {
			peers = append(peers, Peer{Name: m.Name, PeerURL: url})
		}
	}
	return peers
}
