package clustertest

import "time"

// Timing holds the simulated delays of a [Cluster]. Zero means no delay, except for Notice.
type Timing struct {
	// Boot is the time from a server's start until its peer port opens. A new member needs longer
	// if a peer hangs or the cluster has no quorum.
	Boot time.Duration
	// Publish is the time from a server's start until it publishes its name in the member list.
	Publish time.Duration
	// CatchUp is the time that a new server needs to receive the existing log or a snapshot,
	// counted from its first contact with the leader.
	CatchUp time.Duration
	// Restore is the time that a received snapshot takes to be restored.
	Restore time.Duration
	// Serve is the minimum time from a server's start until its client port responds. The server
	// must also have applied the entry that publishes its name.
	Serve time.Duration
	// Commit is the time from a proposal to its commit.
	Commit time.Duration
	// Advance is the time after a membership change in which a leader below 3.6
	// drops another one (etcd #15528).
	Advance time.Duration
	// Election is the time in which a lost leader is noticed and another elected.
	Election time.Duration
	// StepDown is the time in which a leader notices that it has lost quorum.
	StepDown time.Duration
	// Notice is the time until peers count a paused or partitioned server as disconnected. Zero
	// means never, and is the default. etcd 3.4.13, 3.5.37, 3.6.18 and 3.7.5 notice a paused peer after
	// 3 to 5 seconds, and can then refuse an add; set 5 seconds to simulate them. 3.5.0, 3.5.16, 3.6.0 and
	// 3.8.0-alpha.0 still count it as connected after 30 seconds.
	Notice time.Duration
}

var defaultTiming = Timing{
	Boot:     50 * time.Millisecond,
	Publish:  100 * time.Millisecond,
	CatchUp:  50 * time.Millisecond,
	Restore:  50 * time.Millisecond,
	Serve:    150 * time.Millisecond,
	Commit:   time.Millisecond,
	Advance:  10 * time.Millisecond,
	Election: time.Second,
	StepDown: 1900 * time.Millisecond,
}

// These values are etcd's constants for the default heartbeat and election settings, or were
// measured on 3.4 to 3.7.
const (
	requestTimeout = 7 * time.Second                      // 5 s plus two election timeouts; limits reads, forwarded promotions and publishing
	healthTimeout  = time.Second                          // limits /health on 3.4
	appliedTimeout = time.Second                          // limits how long a promotion waits for the server to apply its log
	healthInterval = 5 * time.Second                      // how long a peer must have been connected for a change
	readTimeout    = 5 * time.Second                      // limits a read on a connection between peers
	peerTimeout    = 10 * time.Second                     // limits a starting server's request to a peer
	contactDelay   = 10 * time.Millisecond                // from opening the peer port to the first contact with a peer
	exitDelay      = 50 * time.Millisecond                // from a removal or the cause of a panic to the exit
	silentWindow   = requestTimeout + 50*time.Millisecond // how long the client port hangs after a join by snapshot
	appliedGap     = 5000                                 // etcd refuses requests if more committed entries than this are unapplied
)
