package clustertest

import (
	"context"
	"slices"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/member"
)

var _ member.IndexedDataDir = (*Host)(nil)

// AppliedIndex implements [member.IndexedDataDir].
func (h *Host) AppliedIndex(ctx context.Context) (uint64, error) {
	var index uint64
	h.c.with(func() {
		if h.data != nil {
			index = uint64(h.data.applied + epsilon)
		}
	})
	return index, ctx.Err()
}

// SwapData stops the servers of both hosts and exchanges their data directories. This is the same
// as two machines that come back with each other's addresses or, if one directory is empty, a
// machine with a new address. The member list is not changed.
func (h *Host) SwapData(other *Host) {
	h.c.change(func() {
		h.end()
		other.end()
		h.data, other.data = other.data, h.data
		h.damage, other.damage = other.damage, h.damage
	})
}

// FoundAgain stops all servers and starts the voter id as the only member of a cluster with a new
// log. This happens if the first host is bootstrapped again or restored from a snapshot while the
// initial-cluster-token is unchanged: the IDs stay the same. The other hosts keep their data.
func (c *Cluster) FoundAgain(id cluster.ID) {
	c.change(func() {
		n := c.node(id)
		if n == nil || !n.voter {
			return
		}
		for _, h := range c.hosts {
			h.end()
		}
		c.hostOf(id).wipe()
		c.nodes = slices.DeleteFunc(c.nodes, func(other *node) bool { return other != n })
		c.raft = raft{term: 1, last: 1, commit: 1, leader: id}
		c.history, n.match, n.acked = nil, 1, 1
		c.run(n)
		c.leading = c.proc(id)
		c.saveView()
	})
}
