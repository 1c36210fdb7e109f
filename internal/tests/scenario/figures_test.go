package scenario_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestMarginWithoutLeaderCountsVotersThatQuorumLacks(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ voters, down, margin int }{{2, 1, -1}, {3, 2, -1}, {5, 3, -1}, {5, 4, -2}} {
		synctest.Test(t, func(t *testing.T) {
			fake := clustertest.New([]string{a, b, c, d, fifthURL}[:tc.voters]...)
			for i := range tc.down {
				fake.Kill(cluster.ID(tc.voters - i))
			}
			time.Sleep(10 * time.Second)
			s, err := cluster.Look(t.Context(), fake)
			require.NoError(t, err)
			assert.Equal(t, tc.margin, s.Margin(), "%+v", tc)
		})
	}
}

func TestProgressIncludesReadsOfPromotionCheck(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		fake := clustertest.New(a)
		fake.FaultAll(clustertest.OpRead, clustertest.Fault{Slow: 400 * time.Millisecond})
		time.AfterFunc(time.Minute, fake.ClearFaults)
		var reports int
		j, err := learner.NewJoiner(fake, "m2", member.Config{Start: fake.Start, Observe: func(e member.Event) {
			if e.Kind == member.Progressed && e.Progress.Phase == cluster.InSync {
				reports++
				assert.WithinDuration(t, e.At, e.Progress.ReadAt, 5*time.Second)
			}
		}})
		require.NoError(t, err)
		_, err = j.Join(t.Context(), b)
		require.NoError(t, err)
		assert.Greater(t, reports, 5)
	})
}

func TestLastEventReportsQuorumAfterRestartOfSecondVoter(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		fake := clustertest.New(a, b)
		host := fake.HostOf(2)
		fake.Kill(2)
		time.Sleep(10 * time.Second)
		var margins []int
		observe := func(e member.Event) { margins = append(margins, e.Margin) }
		j, err := learner.NewJoiner(fake, "m2", member.Config{Start: host.Start, DataDir: host, Observe: observe})
		require.NoError(t, err)
		_, err = j.Join(t.Context(), b)
		require.NoError(t, err)
		assert.Equal(t, []int{-1, 0}, slices.Compact(margins))
	})
}
