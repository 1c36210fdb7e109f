package clustertest

import (
	"fmt"
	"math"
	"slices"
	"time"
)

// maxSafeLag is the largest lag at a promotion that still counts as safe.
const maxSafeLag = 250 * time.Millisecond

// violationLog records safety violations.
type violationLog struct {
	lost             bool
	unsafePromotions []string
	quorumLosses     []string
}

// recordQuorumLoss records a lost quorum. It runs after every change.
func (c *Cluster) recordQuorumLoss() {
	if len(c.nodes) > 0 && !c.hasQuorum() {
		c.lost = true
	}
}

// recordUnsafePromotion records the promotion of n if it is unsafe.
func (c *Cluster) recordUnsafePromotion(n *node) {
	p := c.proc(n.ID)
	why := ""
	switch {
	case p == nil:
		why = "its server is not running"
	case !p.up():
		why = "its server is paused or about to crash"
	case c.knob(n.ID).cut:
		why = "its peer link is cut"
	default:
		if s := c.untilApplied(p, c.commit-1); s > maxSafeLag.Seconds() {
			why = fmt.Sprintf("it has applied %d of %d entries", int(p.host.data.applied), int(c.commit))
			if !math.IsInf(s, 1) {
				why += fmt.Sprintf(", %.1f s behind", s)
			}
		}
	}
	if why != "" {
		c.unsafePromotions = append(c.unsafePromotions, fmt.Sprintf("member %s was promoted unsafely: %s", n.ID, why))
	}
}

// applyAndCheckQuorum applies a proposal and records whether it caused a loss of quorum.
func (c *Cluster) applyAndCheckQuorum(p *proposal) {
	had := c.hasQuorum()
	p.err = p.apply()
	if had && !c.hasQuorum() && p.from != nil {
		c.quorumLosses = append(c.quorumLosses, fmt.Sprintf("%s left %d live of %d voters", p.from.Call, len(c.liveVoters()), len(c.voters())))
	}
}

// QuorumTaken returns the membership changes that caused a loss of quorum.
func (c *Cluster) QuorumTaken() []string {
	var taken []string
	c.with(func() { taken = slices.Clone(c.quorumLosses) })
	return taken
}

// QuorumLost reports whether the cluster has ever had too few live voters for a quorum.
func (c *Cluster) QuorumLost() bool {
	var lost bool
	c.with(func() { lost = c.lost })
	return lost
}

// VotesGivenToDead returns the promotions of members that were stopped, paused, partitioned or more
// than 250 ms behind.
func (c *Cluster) VotesGivenToDead() []string {
	var unsafePromotions []string
	c.with(func() { unsafePromotions = slices.Clone(c.unsafePromotions) })
	return unsafePromotions
}
