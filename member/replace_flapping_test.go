package member_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/classify"
	"github.com/etcdjoin/etcdjoin/internal/pace"
	"github.com/etcdjoin/etcdjoin/member"
)

// A voterFault has the functions that begin and end a fault.
type voterFault struct {
	begin, end func(*clustertest.Cluster, cluster.ID)
}

var (
	crashFault  = voterFault{(*clustertest.Cluster).Kill, (*clustertest.Cluster).Restart}
	freezeFault = voterFault{(*clustertest.Cluster).Pause, (*clustertest.Cluster).Resume}
	hiddenFault = voterFault{
		func(c *clustertest.Cluster, id cluster.ID) { c.Hide(id, true) },
		func(c *clustertest.Cluster, id cluster.ID) { c.Hide(id, false) },
	}
)

// A faultCycle repeats a fault of one voter.
type faultCycle struct {
	id       cluster.ID
	fault    voterFault
	down, up int // seconds
	times    int // 0 for no limit
}

func (f faultCycle) run(ctx context.Context, fake *clustertest.Cluster) {
	sleep := func(seconds int) bool {
		return pace.Sleep(ctx, time.Duration(seconds)*time.Second) && isListed(fake, f.id)
	}
	for count := 1; ; count++ {
		f.fault.begin(fake, f.id)
		if !sleep(f.down) {
			return
		}
		f.fault.end(fake, f.id)
		if count == f.times || !sleep(f.up) {
			return
		}
	}
}

func TestReplaceRemovesReturningVoterFirstOnlyIfItAloneKeepsFailing(t *testing.T) {
	crashLoop := faultCycle{id: 3, fault: crashFault, down: 5, up: 3}
	hidden := faultCycle{id: 3, fault: hiddenFault, down: 900}
	for name, tc := range map[string]struct {
		cycles       []faultCycle
		noMetrics    bool
		removedFirst bool
		err          string // "" for success
	}{
		"crash loop":               {cycles: []faultCycle{crashLoop}, removedFirst: true},
		"repeated freezes":         {cycles: []faultCycle{{id: 3, fault: freezeFault, down: 12, up: 3}}, removedFirst: true},
		"almost dead each time":    {cycles: []faultCycle{{id: 3, fault: crashFault, down: 29, up: 1}}, removedFirst: true},
		"one restart":              {cycles: []faultCycle{{id: 3, fault: crashFault, down: 28, times: 1}}},
		"repeatedly hidden":        {cycles: []faultCycle{{id: 3, fault: hiddenFault, down: 12, up: 3}}},
		"hidden":                   {cycles: []faultCycle{hidden}, err: "is alive"},
		"recovered but hidden":     {cycles: []faultCycle{hidden, {id: 3, fault: crashFault, down: 5, up: 4, times: 3}}, err: "is alive"},
		"another voter fails too":  {cycles: []faultCycle{crashLoop, {id: 2, fault: crashFault, down: 1, up: 40}}, err: "Cluster not changed"},
		"no metrics of the leader": {cycles: []faultCycle{crashLoop}, noMetrics: true, err: "call Remove"},
	} {
		t.Run(name, func(t *testing.T) {
			withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
				fake.Timing.Notice = 5 * time.Second
				if tc.noMetrics {
					fake.Deny(clustertest.OpMetrics, classify.ErrOnlyGRPC)
				}
				ctx, cancel := context.WithTimeout(ctx, 123*time.Second)
				var faults sync.WaitGroup
				for _, cycle := range tc.cycles {
					faults.Go(func() { cycle.run(ctx, fake) })
				}
				time.Sleep(400 * time.Millisecond)
				joiner := joinerAt(t, fake, "new", newPeerURL, func(c *member.Config) { c.StallTimeout = 0 })
				_, err := joiner.Replace(ctx, 3, newPeerURL)
				cancel()
				faults.Wait()
				if tc.err != "" {
					require.ErrorContains(t, err, tc.err)
					assert.True(t, isListed(fake, 3))
					return
				}
				require.NoError(t, err)
				assert.Equal(t, tc.removedFirst, firstApplied(fake, clustertest.OpRemove) < firstApplied(fake, clustertest.OpPromote))
			})
		})
	}
}

// firstApplied returns the position in fake.Calls of the first such request that took effect.
func firstApplied(fake *clustertest.Cluster, op clustertest.Op) int {
	return slices.IndexFunc(fake.Calls(), func(call clustertest.Call) bool { return call.Op == op && call.Applied })
}
