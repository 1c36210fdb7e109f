package member_test

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestRemovalOfSecondVoterDuringNOSPACEIsFollowedByEntry(t *testing.T) {
	for name, remove := range removals {
		t.Run(name, func(t *testing.T) {
			withVoters(t, 2, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
				fake.SetAlarm(1, "NOSPACE")
				require.NoError(t, remove(ctx, fake, 2, member.Config{Stop: fake.Host(peerURL(2)).Stop}))
				later := fake.Calls()[firstApplied(fake, clustertest.OpRemove):]
				assert.True(t, slices.ContainsFunc(later, func(c clustertest.Call) bool { return c.Op == clustertest.OpBarrier && c.At == 1 }))
			})
		})
	}
}

func TestFailingHealthCheckIsBlamedOnNOSPACEOnlyBeforeEtcd3416(t *testing.T) {
	for name, tc := range map[string]struct {
		release, alarm string
		deadline       time.Duration
		blamed         bool
	}{
		"stall":         {"3.4.13", "NOSPACE", time.Hour, true},
		"deadline":      {"3.4.13", "NOSPACE", 30 * time.Second, true},
		"no alarm":      {"3.4.13", "", time.Hour, false},
		"later release": {"3.4.16", "NOSPACE", time.Hour, false},
	} {
		t.Run(name, func(t *testing.T) {
			withVoters(t, 3, func(t *testing.T, _ context.Context, fake *clustertest.Cluster) {
				fake.SetVersion(0, tc.release)
				fake.SetAlarm(1, tc.alarm)
				fake.Deny(clustertest.OpRead, &cluster.Unready{Status: http.StatusServiceUnavailable, Text: `{"health":"false"}`})
				err := joinWithin(t, fake, tc.deadline, acceptAnyRelease)
				assert.Equal(t, tc.blamed, strings.HasPrefix(hintOf(t, err), "free space"), err)
			})
		})
	}
}
