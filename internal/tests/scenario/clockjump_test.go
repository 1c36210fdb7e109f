package scenario_test

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/member"
)

var jsonTimestamp = regexp.MustCompile(`"\d{4}-\d\d-\d\dT[^"]+Z"`)

// afterClockJump returns m as it appears after the clock has jumped by the given amount.
func afterClockJump(t *testing.T, m member.Memory, by time.Duration) (read member.Memory) {
	t.Helper()
	raw, err := json.Marshal(m)
	require.NoError(t, err)
	raw = jsonTimestamp.ReplaceAllFunc(raw, func(text []byte) []byte {
		var at time.Time
		assert.NoError(t, json.Unmarshal(text, &at))
		text, err := json.Marshal(at.Add(-by))
		assert.NoError(t, err)
		return text
	})
	require.NoError(t, json.Unmarshal(raw, &read))
	return read
}

// The clock jumps after each Step, as if the saved Memory moved between hosts with different clocks.
func TestStepsFinishInTimeDespiteClockJumps(t *testing.T) {
	const year = 365 * 24 * time.Hour
	for name, jumps := range map[string][]time.Duration{
		"a year forward": {year}, "a year back": {-year}, "a minute forward and back": {time.Minute, -time.Minute}, "a few seconds in both directions": {-3 * time.Second, 2 * time.Second, time.Second},
	} {
		for what, verb := range stepOperations {
			t.Run(fmt.Sprintf("%s, %s", what, name), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					fake := clustertest.New(a, b, c)
					verb.before(fake)
					n, steps, began := 0, verb, time.Now()
					steps.step = func(ctx context.Context, fake *clustertest.Cluster, m member.Memory) (member.StepResult, error) {
						n++
						return verb.step(ctx, fake, afterClockJump(t, m, jumps[n%len(jumps)]))
					}
					steps.mustFinish(t, fake, false)
					verb.after(t, fake)
					assert.Less(t, time.Since(began), 15*time.Second)
					assert.False(t, fake.QuorumLost())
				})
			})
		}
	}
}

func TestForwardClockJumpDoesNotProveMemberDead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clustertest.New(a, b, c, "http://x:2380")
		fake.Kill(4)
		time.Sleep(10 * time.Second)
		s := &stepper{fake: fake, config: member.Config{SameName: member.ReplaceIfDead}}
		s.name = "m4"
		from := time.Now()
		for range 7 { // each Step adds at most a tenth of the time after which a member counts as dead
			r, err := s.step(t)
			require.NoError(t, err)
			require.ErrorIs(t, r.Why, member.ErrNameTaken)
			var m member.Memory
			require.NoError(t, json.Unmarshal(s.kept, &m))
			s.kept, err = json.Marshal(afterClockJump(t, m, time.Hour))
			require.NoError(t, err)
			time.Sleep(r.After)
		}
		assert.Less(t, time.Since(from), 20*time.Second)
		_, listed := fake.Member(4)
		assert.True(t, listed)
	})
}
