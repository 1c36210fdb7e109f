package ask

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/carry"
	"github.com/etcdjoin/etcdjoin/internal/pace"
)

// This file watches the heartbeats of the raft streams. A voter dials its streams at a peer's port, and that peer sends
// a heartbeat on them after each third of its own --raft-read-timeout. etcd does not report that setting.

const (
	// heartbeatsWithin covers two heartbeats at the default timeout of 5 s, which is also the minimum.
	heartbeatsWithin = 4 * time.Second
	// streamTimesOutWithin covers the default timeout, after which a voter dials an idle stream again.
	streamTimesOutWithin = 6 * time.Second
	// defaultHeartbeats is the least number of heartbeats in streamTimesOutWithin at the default timeout.
	defaultHeartbeats = 3
	sampleInterval    = 500 * time.Millisecond
)

// A streamState says whether a witness, which is another voter, has a stream from a voter's peer port.
type streamState int

const (
	unreadable streamState = iota // a request for metrics has failed, or the context has ended
	unproven                      // no heartbeat has arrived, but a long timeout can explain that
	flowing
	absent
)

// showUndialled reports whether the witness cannot connect to the port. Without a result, lostPort decides. It says
// that this host has reached the port earlier, and now fails.
func (s streamState) showUndialled(lostPort bool) bool {
	return s == absent || s != flowing && lostPort
}

// A streamSample has the counters of the streams between a voter and a witness.
type streamSample struct {
	toWitness, toVoter uint64 // bytes of heartbeats
	disconnects        uint64 // how often the witness has lost the voter
}

// streamsTo returns whether a witness has a stream from the peer port of v.
func (a *Cluster) streamsTo(ctx context.Context, s cluster.Snapshot, v cluster.Seen, witnesses []cluster.Seen) streamState {
	follower := slices.IndexFunc(witnesses, func(w cluster.Seen) bool { return w.ID != s.Leader })
	switch {
	case v.ID != s.Leader && follower >= 0:
		// Two followers send each other only heartbeats.
		w := witnesses[follower]
		return a.watchStreams(ctx, v, w, func(ofVoter, ofWitness carry.Streams) (uint64, uint64) {
			return ofVoter.Sent[uint64(w.ID)], ofWitness.Sent[uint64(v.ID)]
		})
	case len(witnesses) != 1:
		// The counters mix the heartbeats with the leader's messages, or with the heartbeats of other peers.
		return unproven
	}
	state := a.watchStreams(ctx, v, witnesses[0], func(ofVoter, ofWitness carry.Streams) (uint64, uint64) {
		return ofWitness.Heartbeats, ofVoter.Heartbeats
	})
	if state == absent && v.ID == s.Leader && !a.dialFails(ctx, v) { // while clients write, no stream from the leader times out
		return unproven
	}
	return state
}

// watchStreams reads the metrics of the voter v and the witness w until they show the state of the streams.
// heartbeats chooses the counters for both directions.
func (a *Cluster) watchStreams(
	ctx context.Context, v, w cluster.Seen, heartbeats func(ofVoter, ofWitness carry.Streams) (toWitness, toVoter uint64),
) streamState {
	return awaitHeartbeat(ctx, func() (streamSample, error) {
		ofVoter, voterErr := a.Metrics(ctx, v.Target)
		ofWitness, witnessErr := a.Metrics(ctx, w.Target)
		toWitness, toVoter := heartbeats(carry.Get(ofVoter), carry.Get(ofWitness))
		return streamSample{toWitness, toVoter, ofWitness.Peers[v.ID].Disconnected}, cmp.Or(voterErr, witnessErr)
	})
}

// awaitHeartbeat returns absent only if the witness must have noticed a stream. The witness's own heartbeats show that
// it has the default timeout. So within that time, a stream brings it a heartbeat, or times out if the voter has a
// longer timeout.
func awaitHeartbeat(ctx context.Context, sample func() (streamSample, error)) streamState {
	last, err := sample()
	if err != nil {
		return unreadable
	}
	began, witnessBeats, disconnected := time.Now(), 0, false
	for pace.Sleep(ctx, sampleInterval) {
		next, err := sample()
		switch {
		case err != nil:
			return unreadable
		case next.toWitness != last.toWitness:
			return flowing
		case next.disconnects != last.disconnects && disconnected: // the witness keeps dialling a stream that times out
			return unproven
		case next.disconnects != last.disconnects: // the first failed dial of a port that drops packets does that too
			began, witnessBeats, disconnected = time.Now(), 0, true
		case next.toVoter != last.toVoter:
			witnessBeats++
		}
		last = next
		switch watched := time.Since(began); {
		case watched >= streamTimesOutWithin && witnessBeats >= defaultHeartbeats:
			return absent
		case watched >= streamTimesOutWithin, watched >= heartbeatsWithin && witnessBeats < defaultHeartbeats-1:
			return unproven
		}
	}
	return unreadable
}

// hasNoStream reports whether the voter receives no heartbeat on any stream that it has dialled. A long timeout has
// that effect too, so the result can only confirm a report of a lost connection.
// known is false if its metrics are unreadable, or if ctx ends first.
func (a *Cluster) hasNoStream(ctx context.Context, v cluster.Seen) (none, known bool) {
	first, err := a.Metrics(ctx, v.Target)
	if err != nil {
		return false, false
	}
	for began := time.Now(); time.Since(began) < heartbeatsWithin; {
		if !pace.Sleep(ctx, sampleInterval) {
			return false, false
		}
		next, err := a.Metrics(ctx, v.Target)
		if err != nil || carry.Get(next).Heartbeats != carry.Get(first).Heartbeats {
			return false, err == nil
		}
	}
	return true, true
}
