package model

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/internal/tests/wrap"
)

// largeDatabase returns a cluster of 3 GiB with a running learner, and a client for it.
func largeDatabase(t *testing.T, release string, learnerQuota int64) (*clustertest.Cluster, cluster.Client) {
	c := votersOfRelease(release)
	c.Host(newURL).SetQuota(learnerQuota)
	runLearner(t, c)
	c.SetDatabase(3 << 30)
	return c, &wrap.Revisions{Cluster: c, Of: make([]int64, newID), Change: learnerRespondsFirst}
}

func TestLearnerIsPromotedBesideLargeDatabaseOnlyIfItsQuotaSuffices(t *testing.T) {
	level.Need(t, level.Medium)
	for quota, promotions := range map[int64]int{8 << 30: 1, 2 << 30: 0} {
		for order, delay := range map[string]time.Duration{"first": 0, "last": 10 * time.Millisecond} {
			t.Run(fmt.Sprintf("%d GiB/its status is %s", quota>>30, order), func(t *testing.T) {
				forEntryPoints(t, allEntryPoints(), func(t *testing.T, call entryPoint) {
					c, client := largeDatabase(t, "3.6.18", quota)
					c.FaultAll(clustertest.OpStatus, clustertest.Fault{At: newID, Slow: delay})
					err := firstFailure(t, call, c, client)
					assert.Equal(t, promotions, c.Count(clustertest.OpPromote), err)
				})
			})
		}
	}
}

func TestPromoterKeepsRefusingTooSmallQuotaWhileMetricsAreSlow(t *testing.T) {
	level.Need(t, level.Medium)
	synctest.Test(t, func(t *testing.T) {
		c, client := largeDatabase(t, "3.5.37", 2<<30)
		time.AfterFunc(20*time.Second, func() {
			c.FaultAll(clustertest.OpMetrics, clustertest.Fault{At: newID, Slow: 400 * time.Millisecond})
		})
		time.AfterFunc(22*time.Second, c.ClearFaults)
		assert.ErrorContains(t, firstFailure(t, promoterRounds(false), c, client), "quota")
		assert.Zero(t, c.Count(clustertest.OpPromote))
	})
}

// etcd 3.5 reports its quota only in the metrics.
func TestLearnerWithTooSmallQuotaIsKeptIfItsMetricsAreLate(t *testing.T) {
	level.Need(t, level.Medium)
	forEntryPoints(t, entryPoints, func(t *testing.T, call entryPoint) {
		c, client := largeDatabase(t, "3.5.37", 2<<30)
		c.FaultAll(clustertest.OpMetrics, clustertest.Fault{At: newID, Before: errConnectionReset})
		time.AfterFunc(3*time.Second, c.ClearFaults)
		assert.ErrorContains(t, firstFailure(t, call, c, client), "quota")
		assert.Zero(t, c.Count(clustertest.OpPromote))
	})
}
