package member

// Peer is one name=URL pair of etcd's --initial-cluster.
type Peer struct {
	Name    string `json:"name"`
	PeerURL string `json:"peerURL"`
}

// Peers returns the initial cluster as pairs, for callers that render etcd's flags
// themselves. A member with several peer URLs has one pair for each URL.
func (s StartSpec) Peers() []Peer {
	var peers []Peer
	for _, m := range s.Members {
		for _, url := range m.PeerURLs {
			peers = append(peers, Peer{Name: m.Name, PeerURL: url})
		}
	}
	return peers
}
