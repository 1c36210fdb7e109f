package decide_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
)

func applied(index uint64) change         { return func(m *cluster.Seen) { m.Status.Applied = index } }
func votedSince(age time.Duration) change { return func(m *cluster.Seen) { m.Voted = now.Add(-age) } }
func knowsLeader(id cluster.ID) change    { return func(m *cluster.Seen) { m.Status.Leader = id } }

func TestNextLeaderIsOldestConnectedUpToDateVoter(t *testing.T) {
	ago := func(d time.Duration) time.Time { return now.Add(-d) }
	for name, tc := range map[string]struct {
		others []cluster.Seen
		began  map[cluster.ID]time.Time
		leads  cluster.ID // 0 if there is no candidate
	}{
		"the other voter is down":       {others: []cluster.Seen{seen(2, silent)}},
		"the one that has applied most": {others: []cluster.Seen{seen(2, applied(100)), seen(3, applied(5000))}, leads: 3},
		"a few entries are no matter, for one that joined a second ago": {
			others: []cluster.Seen{seen(2, applied(4900)), seen(3, applied(5000))},
			began:  map[cluster.ID]time.Time{2: ago(time.Hour), 3: ago(time.Second)}, leads: 2},
		"nor for one that was seen to get its vote, though it runs longer": {
			others: []cluster.Seen{seen(2, applied(4900)), seen(3, applied(5000), votedSince(time.Second))},
			began:  map[cluster.ID]time.Time{2: ago(time.Minute), 3: ago(time.Hour)}, leads: 2},
		"of two that were seen to get theirs, the one that did first": {
			others: []cluster.Seen{seen(2, votedSince(time.Second)), seen(3, votedSince(time.Minute))}, leads: 3},
		"one that is far behind does not lead, however long it votes": {
			others: []cluster.Seen{seen(2, applied(100)), seen(3, applied(5000))},
			began:  map[cluster.ID]time.Time{2: ago(time.Hour), 3: ago(time.Second)}, leads: 3},
		"one that does not tell is not taken for young": {
			others: []cluster.Seen{seen(2), seen(3)}, began: map[cluster.ID]time.Time{2: ago(time.Second)}, leads: 3},
		"where nobody tells, the one that has applied most": {
			others: []cluster.Seen{seen(2, applied(100)), seen(3, applied(101))}, began: map[cluster.ID]time.Time{}, leads: 3},
		"one that is cut off would lead nobody": {
			others: []cluster.Seen{seen(2, knowsLeader(0)), seen(3, votedSince(time.Second))}, leads: 3},
		"nor does one that is silent, or a learner": {others: []cluster.Seen{seen(2, silent), seen(3, aLearner)}},
	} {
		t.Run(name, func(t *testing.T) {
			c := decide.Case{Snapshot: snapshot(append(tc.others, seen(1))...), ProcessStarts: tc.began}
			act := movingLeader(c, 0, 1)
			if tc.leads == 0 {
				assert.Equal(t, decide.DoWait, act.Do)
				return
			}
			assert.Equal(t, decide.DoMoveLeader, act.Do)
			assert.Equal(t, tc.leads, act.Member.ID)
			assert.Equal(t, tc.began == nil, decide.NeedsProcessStarts(c, act), "they are asked once")
			if c.Snapshot.Margin() < 1 {
				return
			}
			act = removing(c, 1)
			assert.Equal(t, decide.DoMoveLeader, act.Do, "so it is where the leader is removed")
			assert.Equal(t, tc.leads, act.Member.ID)
		})
	}
	c := decide.Case{Snapshot: snapshot(voters(3)...)}
	assert.False(t, decide.NeedsProcessStarts(c, movingLeader(c, 2, 1)), "nobody is asked for one that the caller has named")
}
