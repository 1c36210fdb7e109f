package oracle

import (
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// firstProof is how long after the add the leader's prober may be believed: it asks
// every few seconds.
const firstProof = 5 * time.Second

// Dials is what the leaders' metrics have told of their dials to one member.
type Dials struct {
	leader    cluster.ID
	told      bool
	unreached bool
	hears     bool
	bytes     uint64 // received from it
}

// Unreached reports whether the leader had no connection to the member when last asked.
// The member may have died since; one that has just answered is out of its reach, or has
// come up a moment ago.
func (d *Dials) Unreached() bool { return d.unreached }

// Hears reports whether the leader was connected to the member when last asked, and had
// heard from it since the time before: it lives, whoever else cannot reach it.
func (d *Dials) Hears() bool { return d.hears }

// Way takes up one answer of the leader. Seen broken is: twice in a row the leader had
// no connection to the member, and between the two it has heard from it: the member
// speaks, by dials of its own. One that only lost its connection may be dead. Being
// connected proves nothing, for the member's own dial makes the leader say so, for up
// to nine seconds where its port only hangs; a round trip of the leader's own prober does.
//
// A snapshot that fails has the leader call the member disconnected as well, whatever it
// failed for, a full disk say. So where one has failed, that counts only if the prober has
// never got an answer.
func (d *Dials) Way(now time.Time, leader cluster.ID, p cluster.Peer, added time.Time) cluster.Way {
	unreached := p.Met && !p.Active
	spoke := d.told && d.leader == leader && p.Received > d.bytes
	broken := spoke && d.unreached && unreached
	if p.Broken > 0 && (p.RoundTrips > 0 || now.Sub(added) < 2*firstProof) {
		broken = false
	}
	*d = Dials{leader, true, unreached, spoke && p.Active, p.Received}
	switch {
	case broken:
		return cluster.WayBroken
	case p.RoundTrips > 0 && !unreached && now.Sub(added) >= firstProof:
		return cluster.WayProven
	}
	return cluster.WayUnproven
}
