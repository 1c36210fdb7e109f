package clustertest

import (
	"fmt"
	"math"
	"slices"
	"time"
)

// nearEnough is the largest lag at a promotion that still counts as safe.
const nearEnough = 250 * time.Millisecond

// violationLog records safety violations.
type violationLog struct {
	lost     bool
	bad      []string
	outvoted []string
}

// watch records a lost quorum. It runs after every change.
func (c *Cluster) watch() {
	if len(c.nodes) > 0 && !c.hasQuorum() {
		c.lost = true
	}
}

// judge records the promotion of n if it is unsafe.
func (c *Cluster) judge(n *node) {
	p := c.proc(n.ID)
	why := ""
	switch {
	case p == nil:
		why = "no server runs as it"
	case !p.up():
		why = "its server is stopped or about to crash"
	case c.knob(n.ID).cut:
		why = "its peer link is cut"
	default:
		if s := c.untilApplied(p, c.commit-1); s > nearEnough.Seconds() {
			why = fmt.Sprintf("it has applied %d of %d", int(p.host.data.applied), int(c.commit))
			if !math.IsInf(s, 1) {
				why += fmt.Sprintf(", %.1f s behind", s)
			}
		}
	}
	if why != "" {
		c.bad = append(c.bad, fmt.Sprintf("member %s was given a vote: %s", n.ID, why))
	}
}

// applyAndCheckQuorum applies a proposal and records whether it cost the quorum.
func (c *Cluster) applyAndCheckQuorum(p *proposal) {
	had := c.hasQuorum()
	p.err = p.apply()
	if had && !c.hasQuorum() && p.from != nil {
		c.outvoted = append(c.outvoted, fmt.Sprintf("%s left %d live of %d voters", p.from.Call, len(c.liveVoters()), len(c.voters())))
	}
}

// QuorumTaken returns the membership changes that caused a loss of quorum.
func (c *Cluster) QuorumTaken() []string {
	var taken []string
	c.with(func() { taken = slices.Clone(c.outvoted) })
	return taken
}

// QuorumLost reports whether fewer voters than a quorum have been live at any
// moment so far.
func (c *Cluster) QuorumLost() bool {
	var lost bool
	c.with(func() { lost = c.lost })
	return lost
}

// VotesGivenToDead returns the promotions of members that were stopped, paused, partitioned or more
// than 250 ms behind.
func (c *Cluster) VotesGivenToDead() []string {
	var bad []string
	c.with(func() { bad = slices.Clone(c.bad) })
	return bad
}
