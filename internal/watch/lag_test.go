package watch

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/internal/decide"
)

// longestStill observes a server every three seconds for an hour, while clients write 100 entries per
// second. Every other observation continues from the saved state, as in a Step.
func longestStill(server observed, lag func(second uint64) uint64) (longest time.Duration) {
	tracker := NewTracker(began)
	var memory decide.Memory
	for second := uint64(0); second < 3600; second += 3 {
		now := began.Add(time.Duration(second) * time.Second)
		if second%2 == 1 {
			tracker = NewTracker(now)
			tracker.Restore(memory, now, time.Hour)
		}
		server.index = 1e7 + 100*second
		server.applied = server.index - lag(second)
		server.size = int64(server.applied)
		longest = max(longest, tracker.Observe(server.evidence(now)).Still)
		memory = decide.Memory{At: now, Server: tracker.Save(now, time.Hour)}
	}
	return longest
}

func TestEntriesOfWritingClientsAreProgressOnlyIfLagShrinks(t *testing.T) {
	learner, silentVoter := observed{status: true}, observed{metrics: true, reads: true, voter: true}
	for name, tc := range map[string]struct {
		server observed
		lag    func(second uint64) uint64
		stalls bool
	}{
		"no lag":                        {learner, func(uint64) uint64 { return 0 }, true},
		"constant lag":                  {learner, func(uint64) uint64 { return 9000 }, true},
		"small lag that varies":         {learner, func(s uint64) uint64 { return 5 + s*7%50 }, true},
		"large lag that varies":         {learner, func(s uint64) uint64 { return 9000 + s%60*15 }, true},
		"regular short backlogs":        {learner, func(s uint64) uint64 { return s % 30 * 90 }, true},
		"lag that grows and varies":     {learner, func(s uint64) uint64 { return 9000 + 10*s + s%60*10 }, true},
		"voter without its client port": {silentVoter, func(s uint64) uint64 { return 3600 - s }, true},
		"lag that shrinks slowly":       {learner, func(s uint64) uint64 { return 3600 - s }, false},
		"lag that shrinks after a burst": {learner, func(s uint64) uint64 {
			return 10_000 + 90*min(s, 120) - 2*s
		}, false},
		"backlog after it had caught up": {learner, func(s uint64) uint64 {
			return 90*min(s, 120) - 2*(s-min(s, 120))
		}, false},
	} {
		assert.Equal(t, tc.stalls, longestStill(tc.server, tc.lag) >= stallAfter, name)
	}
}
