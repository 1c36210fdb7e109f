package clustertest

import (
	"slices"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// This file applies committed membership changes. etcd validates a change again when it applies it,
// so even a committed change can be refused.

func (c *Cluster) applyAdd(m cluster.Member) error {
	switch {
	case c.removed[m.ID]:
		return rpctypes.ErrMemberNotFound
	case c.node(m.ID) != nil:
		return rpctypes.ErrMemberExist
	case c.urlInUse(m.PeerURLs, 0):
		return rpctypes.ErrPeerURLExist
	case m.Learner && c.learners()+1 > c.limit:
		return rpctypes.ErrTooManyLearners
	}
	n := &node{Member: clone(m), voter: !m.Learner, added: c.now}
	c.nodes = append(c.nodes, n)
	c.saveView()
	c.dialEntry(n)
	return nil
}

// urlInUse reports whether a member other than id has one of the URLs. Like etcd, it compares the
// exact strings.
func (c *Cluster) urlInUse(urls []string, id cluster.ID) bool {
	return slices.ContainsFunc(c.nodes, func(n *node) bool {
		return n.ID != id && slices.ContainsFunc(urls, func(u string) bool { return slices.Contains(n.PeerURLs, u) })
	})
}

func (c *Cluster) learners() int {
	count := 0
	for _, n := range c.nodes {
		if n.Learner {
			count++
		}
	}
	return count
}

func (c *Cluster) applyPromote(id cluster.ID) error {
	n := c.node(id)
	switch {
	case n == nil:
		return rpctypes.ErrMemberNotFound
	case !n.Learner:
		return rpctypes.ErrMemberNotLearner
	}
	c.recordUnsafePromotion(n)
	c.makeVoter(n)
	return nil
}

func (c *Cluster) makeVoter(n *node) {
	n.Learner, n.voter = false, true
	c.saveView()
}

func (c *Cluster) applyRemove(id cluster.ID) error {
	n := c.node(id)
	if n == nil {
		return rpctypes.ErrMemberNotFound
	}
	if n.ghost {
		c.panicAtGhostRemoval()
	}
	server := c.proc(id)
	c.nodes = slices.DeleteFunc(c.nodes, func(other *node) bool { return other == n })
	c.removed[id] = true
	c.saveView()
	if server != nil {
		c.exitIfConnected(server)
	}
	return nil
}

// exitIfConnected makes a removed server exit if it is running and connected. It is called again
// when the server reconnects.
func (c *Cluster) exitIfConnected(p *process) {
	if p.up() && !c.knob(p.id).cut {
		c.notifyRemoved(p)
	}
}

func (c *Cluster) applyUpdate(id cluster.ID, urls []string, keepsLearner bool) error {
	n := c.node(id)
	switch {
	case n == nil:
		return rpctypes.ErrMemberNotFound
	case c.urlInUse(urls, id):
		return rpctypes.ErrPeerURLExist
	}
	n.PeerURLs = slices.Clone(urls)
	if !keepsLearner {
		n.Learner = false // the member remains a learner in raft (etcd #21694)
	}
	c.saveView()
	c.dialEntry(n)
	return nil
}
