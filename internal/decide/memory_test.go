package decide_test

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
)

func TestStoredAgeGrowsByAtMostOneTenthOfLimit(t *testing.T) {
	for _, limit := range []time.Duration{time.Second, 30 * time.Second, 5 * time.Minute, time.Hour} {
		for _, age := range []time.Duration{0, 1, limit / 3, limit - 1, limit} {
			for _, jump := range []time.Duration{-9000 * time.Hour, -1, 0, 1, limit / 20, limit / 10, limit/10 + 1, limit, 9000 * time.Hour} {
				grown := decide.Memory{At: now}.Grown(age, limit, now.Add(jump))
				assert.Equal(t, min(age+min(max(jump, 0), limit/10), limit), grown, "%s of %s, %s later", age, limit, jump)
			}
		}
	}
	assert.Equal(t, time.Minute, decide.Memory{}.Grown(time.Minute, time.Hour, now), "nobody knows when that was")
}

func TestMemoryChangesOnlyAfterEventOrTenthOfWait(t *testing.T) {
	const stall, evict = 5 * time.Minute, 15 * time.Minute
	old := decide.Memory{At: now, Ours: 9, Started: 9, Wait: decide.Wait{Kind: "x", Age: time.Minute, Limit: stall},
		Server: decide.Server{StartedAt: now, Still: time.Minute, Phase: cluster.NotStarted, Index: 7},
		Seen:   map[cluster.ID]time.Duration{9: time.Minute}, Silences: map[cluster.ID]cluster.Silence{4: {Since: now, Newest: now}}}
	for name, tc := range map[string]struct {
		change func(*decide.Memory)
		want   bool // the memory changes
	}{
		"a moment passed":                  {func(m *decide.Memory) { grow(m, time.Second) }, false},
		"a tenth of the stall passed":      {func(m *decide.Memory) { grow(m, stall/10) }, true},
		"the clock went back":              {func(m *decide.Memory) { m.At = now.Add(-time.Hour) }, true},
		"it waits for something else":      {func(m *decide.Memory) { m.Wait.Kind = "y" }, true},
		"its text has another number":      {func(m *decide.Memory) { m.Wait.Why = nil }, false},
		"the server moved":                 {func(m *decide.Memory) { grow(m, time.Second); m.Server.Index, m.Server.Still = 8, 0 }, true},
		"the server moves on and on":       {func(m *decide.Memory) { grow(m, time.Second); m.Server.Index, m.Server.Still = 8, time.Minute }, false},
		"and a tenth of the stall passed":  {func(m *decide.Memory) { m.At = now.Add(stall / 10); m.Server.Index = 8 }, true},
		"a phase further":                  {func(m *decide.Memory) { m.Server.Phase = cluster.CatchingUp }, true},
		"it was nudged":                    {func(m *decide.Memory) { m.Server.Nudges = 1 }, true},
		"another learner":                  {func(m *decide.Memory) { m.Seen = map[cluster.ID]time.Duration{9: time.Minute, 10: 0} }, true},
		"a learner has gone":               {func(m *decide.Memory) { m.Seen = nil }, false},
		"a silence goes on":                {func(m *decide.Memory) { grow(m, 2*time.Second); listen(m, 2*time.Second) }, false},
		"a silence goes on for too long":   {func(m *decide.Memory) { grow(m, 3*time.Second); listen(m, 3*time.Second) }, true},
		"a silence is broken":              {func(m *decide.Memory) { m.Silences[4] = cluster.Silence{Newest: now} }, true},
		"nobody is under suspicion":        {func(m *decide.Memory) { m.Silences = nil }, true},
		"an absence was shown":             {func(m *decide.Memory) { m.Absent = map[cluster.ID]decide.Absence{3: {First: now}} }, true},
		"an act was refused":               {func(m *decide.Memory) { m.Pause = decide.Pause{Do: decide.DoPromote, Member: 9, Tries: 1} }, true},
		"a vote that raft does not have":   {func(m *decide.Memory) { m.Voteless = time.Second }, true},
		"nothing at all, a year later":     {func(m *decide.Memory) { m.At = now.AddDate(1, 0, 0) }, false},
		"and the server stood still there": {func(m *decide.Memory) { m.At = now.AddDate(1, 0, 0); m.Server.Still = stall }, true},
	} {
		t.Run(name, func(t *testing.T) {
			m := copied(t, old)
			m.At = now.Add(time.Second)
			tc.change(&m)
			want := old
			if tc.want {
				want = m
			}
			assert.Equal(t, want, m.Keep(old, stall, evict))
		})
	}
	assert.Equal(t, old, old.Keep(decide.Memory{}, stall, evict), "the first is always written")
}

func grow(m *decide.Memory, by time.Duration) {
	m.At = now.Add(by)
	m.Wait.Age += by
	m.Server.Still += by
	m.Seen[9] += by
}

func listen(m *decide.Memory, by time.Duration) {
	s := m.Silences[4]
	s.Newest = s.Newest.Add(by)
	m.Silences[4] = s
}

func copied(t *testing.T, m decide.Memory) (c decide.Memory) {
	t.Helper()
	raw, err := json.Marshal(m)
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(raw, &c))
	return c
}

func TestMemoryDelaysRepeatedAction(t *testing.T) {
	m := decide.Memory{Pause: decide.Pause{Do: decide.DoPromote, Member: 9, From: now, For: time.Minute}}
	promote := decide.Act{Do: decide.DoPromote, Member: cluster.Member{ID: 9}}
	assert.Equal(t, 20*time.Second, m.Holds(promote, now.Add(40*time.Second)))
	assert.Zero(t, m.Holds(promote, now.Add(time.Minute)))
	assert.Zero(t, m.Holds(promote, now.Add(-time.Hour)), "the clock that wrote it went ahead")
	assert.Zero(t, m.Holds(decide.Act{Do: decide.DoPromote, Member: cluster.Member{ID: 8}}, now))
	assert.Zero(t, m.Holds(decide.Act{Do: decide.DoRemove, Member: cluster.Member{ID: 9}}, now))
}

func TestMemberSilenceCapsTimeBetweenSaveAndLoad(t *testing.T) {
	s := cluster.Silence{Began: now.Add(-time.Minute), Since: now.Add(-20 * time.Second), Still: now.Add(-50 * time.Second), Newest: now}
	for name, tc := range map[string]struct {
		later           time.Duration
		unbroken, still time.Duration // expected durations after the restore
	}{
		"at once":                    {0, 20 * time.Second, 50 * time.Second},
		"two seconds later":          {2 * time.Second, 22 * time.Second, 52 * time.Second},
		"four: only three count":     {4 * time.Second, 23 * time.Second, 53 * time.Second},
		"too late for an unbroken":   {6 * time.Second, 0, 53 * time.Second},
		"a year later":               {8760 * time.Hour, 0, 53 * time.Second},
		"by a clock that went back":  {-time.Hour, 0, 50 * time.Second},
		"by one that is a bit early": {-time.Millisecond, 0, 50 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			at := now.Add(tc.later)
			kept := s.Kept(now, at, 3*time.Second)
			assert.Equal(t, tc.unbroken, at.Sub(kept.Since))
			assert.Equal(t, tc.still, at.Sub(kept.Still))
		})
	}
	assert.Zero(t, cluster.Silence{}.Kept(now, now.Add(time.Hour), time.Second), "one that has not begun")
}
