package decide_test

import (
	"crypto/sha1"
	"encoding/binary"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
)

// addedAgo gives a member the ID that etcd derives from its peer URL and the time of the add.
func addedAgo(age time.Duration) change {
	return func(m *cluster.Seen) {
		sum := sha1.Sum(fmt.Append(nil, m.PeerURLs[0], now.Add(-age).Unix()))
		m.ID = cluster.ID(binary.BigEndian.Uint64(sum[:]))
	}
}

// A real learner may be evicted without the check for ghosts. The removal of a ghost stops the servers of etcd 3.6.
func TestLearnerCountsAsRealOnlyIfItRespondsOrWasAddedAfterUpgrade(t *testing.T) {
	learner := func(changes ...change) cluster.Seen { return *joiner(append(changes, aLearner)...) }
	recent := learner(neverRan, addedAgo(time.Second))
	reportedByHook := func(m *cluster.Seen) { m.Way, m.Status = cluster.AliveHook, cluster.Status{} }
	for name, tc := range map[string]struct {
		previous []cluster.Seen
		learner  cluster.Seen
		isReal   bool
	}{
		"it responds":                         {voters(1), learner(), true},
		"it was added between the reads":      {voters(1), recent, true},
		"only the Alive hook reports it":      {voters(1), learner(reportedByHook), false},
		"its ID shows no time":                {voters(1), learner(neverRan), false},
		"its ID is older than the first read": {voters(1), learner(neverRan, addedAgo(10*time.Minute)), false},
		"the first read has listed it":        {append(voters(1), recent), recent, false},
		"the first read has found etcd 3.5":   {[]cluster.Seen{seen(1, runs("3.5.37"))}, recent, false},
		"the first read has found no version": {live(1, 0), recent, false},
	} {
		previous := snapshot(tc.previous...)
		previous.At = now.Add(-10 * time.Second)
		known := decide.RealLearners{}
		known.Record(previous, snapshot(seen(1), tc.learner))
		assert.Equal(t, tc.isReal, known[tc.learner.ID], name)
	}
}
