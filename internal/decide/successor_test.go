package decide_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
)

func applied(index uint64) change { return func(m *cluster.Seen) { m.Status.Applied = index } }
func promotedAgo(age time.Duration) change {
	return func(m *cluster.Seen) { m.PromotedAt = now.Add(-age) }
}
func knowsLeader(id cluster.ID) change { return func(m *cluster.Seen) { m.Status.Leader = id } }

func TestNextLeaderIsOldestConnectedUpToDateVoter(t *testing.T) {
	ago := func(d time.Duration) time.Time { return now.Add(-d) }
	for name, tc := range map[string]struct {
		others     []cluster.Seen
		began      map[cluster.ID]time.Time
		wantLeader cluster.ID // 0 if there is no candidate
	}{
		"the other voter is down":    {others: []cluster.Seen{seen(2, unreachable)}},
		"highest applied index wins": {others: []cluster.Seen{seen(2, applied(100)), seen(3, applied(5000))}, wantLeader: 3},
		"slightly lagging voter wins over a recently started one": {
			others: []cluster.Seen{seen(2, applied(4900)), seen(3, applied(5000))},
			began:  map[cluster.ID]time.Time{2: ago(time.Hour), 3: ago(time.Second)}, wantLeader: 2},
		"slightly lagging voter wins over a recently promoted one": {
			others: []cluster.Seen{seen(2, applied(4900)), seen(3, applied(5000), promotedAgo(time.Second))},
			began:  map[cluster.ID]time.Time{2: ago(time.Minute), 3: ago(time.Hour)}, wantLeader: 2},
		"earlier promotion wins": {
			others: []cluster.Seen{seen(2, promotedAgo(time.Second)), seen(3, promotedAgo(time.Minute))}, wantLeader: 3},
		"voter that is far behind loses despite its age": {
			others: []cluster.Seen{seen(2, applied(100)), seen(3, applied(5000))},
			began:  map[cluster.ID]time.Time{2: ago(time.Hour), 3: ago(time.Second)}, wantLeader: 3},
		"unknown start time counts as old": {
			others: []cluster.Seen{seen(2), seen(3)}, began: map[cluster.ID]time.Time{2: ago(time.Second)}, wantLeader: 3},
		"highest applied index wins if all start times are unknown": {
			others: []cluster.Seen{seen(2, applied(100)), seen(3, applied(101))}, began: map[cluster.ID]time.Time{}, wantLeader: 3},
		"voter without a leader is skipped": {
			others: []cluster.Seen{seen(2, knowsLeader(0)), seen(3, promotedAgo(time.Second))}, wantLeader: 3},
		"unreachable voters and learners are skipped": {others: []cluster.Seen{seen(2, unreachable), seen(3, aLearner)}},
	} {
		t.Run(name, func(t *testing.T) {
			c := decide.Case{Snapshot: snapshot(append(tc.others, seen(1))...), ProcessStarts: tc.began}
			act := movingLeader(c, 0, 1)
			if tc.wantLeader == 0 {
				assert.Equal(t, decide.DoWait, act.Do)
				return
			}
			assert.Equal(t, decide.DoMoveLeader, act.Do)
			assert.Equal(t, tc.wantLeader, act.Member.ID)
			assert.Equal(t, tc.began == nil, decide.NeedsProcessStarts(c, act), "start times must be requested only once")
			if c.Snapshot.Margin() < 1 {
				return
			}
			act = removing(c, 1)
			assert.Equal(t, decide.DoMoveLeader, act.Do, "leadership must move before the leader is removed")
			assert.Equal(t, tc.wantLeader, act.Member.ID)
		})
	}
	c := decide.Case{Snapshot: snapshot(voters(3)...)}
	assert.False(t, decide.NeedsProcessStarts(c, movingLeader(c, 2, 1)), "an explicit target needs no start times")
}
