package member_test

import (
	"context"
	"fmt"
	"strings"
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

func TestJoinNamesDefragmentationIfOnlyVoterHangsDuringSnapshot(t *testing.T) {
	for release, blocked := range map[string][]clustertest.Op{
		"3.5": {clustertest.OpList, clustertest.OpStatus, clustertest.OpRead, clustertest.OpListAt},
		"3.7": {clustertest.OpList, clustertest.OpStatus, clustertest.OpRead},
	} {
		for name, join := range map[string]func(*testing.T, *learner.LearnerJoiner) error{
			"Steps": stepsUntilEnd,
			"Join": func(t *testing.T, joiner *learner.LearnerJoiner) error {
				_, err := joiner.Join(t.Context(), newPeerURL)
				return err
			},
		} {
			t.Run(release+" "+name, func(t *testing.T) {
				withVoters(t, 1, func(t *testing.T, _ context.Context, fake *clustertest.Cluster) {
					time.AfterFunc(10*time.Second, func() {
						for _, op := range blocked {
							fake.FaultAll(op, clustertest.Fault{Hang: true})
						}
					})
					hint := hintOf(t, join(t, joinerAt(t, fake, "new", newPeerURL, slowSnapshot(fake))))
					assert.Contains(t, hint, "defragment")
					assert.NotContains(t, hint, bringVotersBack)
				})
			})
		}
	}
}

// The former leader still responds, and still sends its snapshot.
func TestJoinThatLosesFollowersDuringSnapshotAdvisesOnMissingVoters(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, _ context.Context, fake *clustertest.Cluster) {
		loseQuorumAfter(fake, 10*time.Second)
		hint := hintOf(t, joinWithin(t, fake, 30*time.Second, slowSnapshot(fake)))
		assert.Contains(t, hint, bringVotersBack)
		assert.NotContains(t, hint, "defragment")
	})
}

func TestJoinWarnsOfNoSpaceAlarmAtMostOncePerChange(t *testing.T) {
	for name, tc := range map[string]struct {
		raisedAfter time.Duration
		steps       bool
		warnings    int
	}{
		"Join, new alarm":  {10 * time.Second, false, 1},
		"Join, old alarm":  {0, false, 1},
		"Steps, new alarm": {10 * time.Second, true, 1},
		"Steps, old alarm": {0, true, 2}, // at the add and at the promotion
	} {
		t.Run(name, func(t *testing.T) {
			withVoters(t, 1, func(t *testing.T, _ context.Context, fake *clustertest.Cluster) {
				fake.Timing.CatchUp = 20 * time.Second
				time.AfterFunc(tc.raisedAfter, func() { fake.SetAlarm(1, "NOSPACE") })
				synctest.Wait()
				var warnings []string
				if tc.steps {
					require.NoError(t, stepsUntilEnd(t, joinerAt(t, fake, "new", newPeerURL, collectWarnings(&warnings))))
				} else {
					require.NoError(t, joinWithin(t, fake, time.Minute, collectWarnings(&warnings)))
				}
				assert.Equal(t, tc.warnings, strings.Count(fmt.Sprint(warnings), "NOSPACE"), warnings)
			})
		})
	}
}

func TestJoinWarnsOfNoSpaceAlarmWhileSnapshotIsInTransit(t *testing.T) {
	withVoters(t, 1, func(t *testing.T, _ context.Context, fake *clustertest.Cluster) {
		time.AfterFunc(5*time.Second, func() { fake.SetAlarm(1, "NOSPACE") })
		var warnings []string
		require.ErrorIs(t, joinWithin(t, fake, 20*time.Second, slowSnapshot(fake), collectWarnings(&warnings)), context.DeadlineExceeded)
		assert.Contains(t, fmt.Sprint(warnings), "NOSPACE")
	})
}

func TestJoinOfIdleClusterNearQuotaGivesNoWarning(t *testing.T) {
	withVoters(t, 1, func(t *testing.T, _ context.Context, fake *clustertest.Cluster) {
		fake.SetDatabase(2 << 30 / 100 * 91)
		fake.SnapshotJoin(true)
		fake.Put(20_000)
		fake.Timing.CatchUp = 10 * time.Second
		var warnings []string
		require.NoError(t, joinWithin(t, fake, time.Hour, collectWarnings(&warnings), func(c *member.Config) { c.MetricsURL = "http://10.0.0.9:2381" }))
		assert.Empty(t, warnings)
	})
}

// lateDials reports the metrics of a leader that receives data from member 4, but cannot connect to it before opens.
type lateDials struct {
	*clustertest.Cluster
	began time.Time
	opens time.Duration
}

func (c lateDials) Metrics(ctx context.Context, at cluster.Target) (cluster.Metrics, error) {
	metrics, err := c.Cluster.Metrics(ctx, at)
	if peer, known := metrics.Peers[4]; known && time.Since(c.began) < c.opens {
		peer.EverActive, peer.Active, peer.Disconnected, peer.RoundTrips = true, false, 1, 0
		peer.Received = uint64(time.Since(c.began).Milliseconds())
		metrics.Peers[4] = peer
	}
	return metrics, err
}

// After the leader has connected, the snapshots keep failing for another reason.
func TestHintForFailedSnapshotsNamesPeerPortUntilLeaderHasConnected(t *testing.T) {
	for opens, want := range map[time.Duration]string{
		time.Hour:        "^the leader could not connect to its peer port to send a snapshot",
		30 * time.Second: "^check the joining host's free disk space",
	} {
		withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
			fake.SnapshotJoin(true)
			fake.Put(100_000)
			fake.BreakSnapshots(4, -1)
			events := eventTexts{}
			config := member.Config{Start: fake.Start, MetricsURL: "http://10.0.0.9:2381", StallTimeout: time.Minute, Observe: events.observe}
			j, err := member.NewVotingJoiner(lateDials{fake, time.Now(), opens}, joinerName, config)
			require.NoError(t, err)
			_, err = j.Join(ctx, newPeerURL)
			require.ErrorIs(t, err, member.ErrStalled)
			require.NotEmpty(t, events[member.OneWay])
			assert.Regexp(t, want, hintOf(t, err))
		})
	}
}

// failedSnapshots reports the metrics of a leader that has failed to send snapshots to member 3.
type failedSnapshots struct {
	*clustertest.Cluster
	count uint64
}

func (c failedSnapshots) Metrics(ctx context.Context, at cluster.Target) (cluster.Metrics, error) {
	metrics, err := c.Cluster.Metrics(ctx, at)
	if peer, known := metrics.Peers[3]; known {
		peer.Broken = c.count
		metrics.Peers[3] = peer
	}
	return metrics, err
}

func TestRestartThatDoesNotCatchUpNamesChangeOfPeerURLOnlyIfSnapshotsFail(t *testing.T) {
	for _, failures := range []uint64{0, 5} {
		withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
			fake.Kill(3)
			fake.Lag(3, 9000)
			fake.Put(10_000)
			host := fake.HostOf(3)
			config := member.Config{Start: host.Start, Stop: host.Stop, DataDir: host, StallTimeout: time.Minute}
			j, err := learner.NewJoiner(failedSnapshots{fake, failures}, "m3", config)
			require.NoError(t, err)
			_, err = j.Restart(ctx, peerURL(3))
			require.ErrorAs(t, err, new(*cluster.StallError))
			hint := hintOf(t, err)
			assert.Equal(t, failures > 0, strings.Contains(hint, "; after a change of the peer URL, the leader may be unable to connect"), hint)
		})
	}
}
