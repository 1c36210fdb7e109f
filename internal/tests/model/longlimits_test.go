package model

import (
	"context"
	"fmt"
	"math"
	"reflect"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/sockets"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// longestLimits has the values that people write for "wait forever".
var longestLimits = []time.Duration{100 * 365 * 24 * time.Hour, math.MaxInt64}

// timeSettings holds every duration that a caller can set for a call on the in-memory cluster.
type timeSettings struct {
	Config       member.Config
	ClientConfig cluster.ClientConfig
	Promoter     struct{ Every time.Duration }
}

// A timedSituation makes time limits matter for some calls.
type timedSituation struct {
	calls []string
	cause func(*clustertest.Cluster)
}

var timedSituations = map[string]timedSituation{
	"healthy":    {[]string{"Join", "Step", "Promote", "Promoter", "Remove", "Replace", "Restart"}, func(*clustertest.Cluster) {}},
	"dead voter": {[]string{"Remove", "Replace", "Restart"}, func(c *clustertest.Cluster) { c.Kill(3) }},
	"firewalled learner": {[]string{"Join", "Step", "Promoter"}, func(c *clustertest.Cluster) {
		c.FaultNext(clustertest.OpStart, clustertest.Fault{OnDone: func() { c.OneWay(newID, true) }})
	}},
	"crashing learner": {[]string{"Join", "Promote"}, func(c *clustertest.Cluster) {
		c.FaultAll(clustertest.OpStart, clustertest.Fault{OnDone: func() { c.Kill(newID) }})
	}},
	"taken lock": {[]string{"Remove", "Replace", "Restart"}, func(c *clustertest.Cluster) {
		_ = c.LockRemovals(context.Background(), cluster.Target{}, 10*time.Second)
	}},
	"taken slot": {[]string{"Join", "Step"}, func(c *clustertest.Cluster) {
		c.AddRaw(cluster.Member{PeerURLs: []string{"http://other:2380"}, Learner: true})
	}},
	"slow metrics": {[]string{"Join", "Promoter", "Restart"}, func(c *clustertest.Cluster) {
		c.FaultAll(clustertest.OpMetrics, clustertest.Fault{Slow: slowRequest})
	}},
	"refusals": {[]string{"Step", "Promote", "Promoter", "Replace"}, func(c *clustertest.Cluster) {
		for _, op := range []clustertest.Op{clustertest.OpAdd, clustertest.OpPromote, clustertest.OpRemove} {
			c.FaultNext(op, clustertest.Fault{Before: rpctypes.ErrUnhealthy})
		}
	}},
	"booting cluster": {[]string{"Join", "Step", "Remove"}, func(c *clustertest.Cluster) {
		for id := range cluster.ID(3) {
			c.Kill(id + 1)
			time.AfterFunc(3*time.Second, func() { c.Restart(id + 1) })
		}
	}},
}

func TestEachDurationGivesSameOutcomeAtAllLongValues(t *testing.T) {
	level.Need(t, level.Medium)
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // waking other threads costs CPU time
	for _, part := range reflect.VisibleFields(reflect.TypeFor[timeSettings]()) {
		for _, field := range reflect.VisibleFields(part.Type) {
			if field.Type != reflect.TypeFor[time.Duration]() || !field.IsExported() {
				continue
			}
			with := func(d time.Duration) (s timeSettings) {
				reflect.ValueOf(&s).Elem().FieldByName(part.Name).FieldByName(field.Name).SetInt(int64(d))
				return s
			}
			forTimedCalls(t, part.Name+"."+field.Name, func(t *testing.T, situation timedSituation, call string) {
				want := situation.outcome(t, call, with(24*time.Hour), false)
				for _, d := range longestLimits {
					assert.Equal(t, want, situation.outcome(t, call, with(d), false), d)
				}
			})
		}
	}
}

func TestCallWithoutDeadlineEndsLikeCallWithLongDeadline(t *testing.T) {
	level.Need(t, level.Medium)
	forTimedCalls(t, "defaults", func(t *testing.T, situation timedSituation, call string) {
		assert.Equal(t, situation.outcome(t, call, timeSettings{}, true), situation.outcome(t, call, timeSettings{}, false))
	})
}

// The wait for an incoming connection is a fraction of StallTimeout.
func TestEndlessStallTimeoutKeepsLearnerBehindFirewall(t *testing.T) {
	level.Need(t, level.Medium)
	for _, stall := range longestLimits {
		forEntryPoints(t, allEntryPoints(), func(t *testing.T, call entryPoint) {
			h := newNetworkedHost(sockets.Undialled)
			h.OneWay(newID, true)
			assert.Error(t, call(within(t, time.Minute), newProgram(t, h, member.Config{Start: h.Start, StallTimeout: stall})))
			assert.Zero(t, h.Count(clustertest.OpPromote), stall)
		})
	}
}

func TestLongStallTimeoutDoesNotDelayPromotionAfterRefusals(t *testing.T) {
	level.Need(t, level.Medium)
	forEntryPoints(t, allEntryPoints(), func(t *testing.T, call entryPoint) {
		c := threeVoters()
		c.Deny(clustertest.OpPromote, rpctypes.ErrMemberLearnerNotReady)
		time.AfterFunc(time.Minute, c.ClearFaults)
		assert.NoError(t, call(within(t, 2*time.Minute), newProgram(t, c, member.Config{Start: c.Start, StallTimeout: 24 * time.Hour})))
	})
}

func TestLongStallTimeoutDoesNotDelayStepsWithoutMemoryForHours(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := threeVoters(), within(t, 5*time.Minute)
		joiner := newProgram(t, c, member.Config{Start: c.Start, StallTimeout: 24 * time.Hour}).joiner
		assert.NoError(t, stepUntilDone(func(member.Memory) (member.StepResult, error) { return joiner.Step(ctx, newURL, member.Memory{}) }))
	})
}

func forTimedCalls(t *testing.T, prefix string, test func(*testing.T, timedSituation, string)) {
	for name, situation := range timedSituations {
		for _, call := range situation.calls {
			t.Run(prefix+"/"+name+"/"+call, func(t *testing.T) { test(t, situation, call) })
		}
	}
}

// outcome returns the reason of a call that is cancelled after 45 seconds, and the members after it.
func (situation timedSituation) outcome(t *testing.T, call string, s timeSettings, hasDeadline bool) (outcome string) {
	synctest.Test(t, func(t *testing.T) {
		c := threeVoters()
		situation.cause(c)
		ctx := t.Context()
		if hasDeadline {
			ctx = within(t, 1000*time.Hour)
		}
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer time.AfterFunc(45*time.Second, cancel).Stop()
		c.Fault(clustertest.OpList, 1000, clustertest.Fault{OnCall: func() { // a busy loop would stop the virtual time
			t.Error("the call reads the cluster in a busy loop")
			c.Deny(clustertest.OpList, rpctypes.ErrPermissionDenied)
			cancel()
		}})
		outcome = fmt.Sprintf("reason %q:", member.ReasonOf(s.call(ctx, t, c, call)))
		for _, m := range c.Members() {
			outcome += fmt.Sprintf(" %s %s", m.Role(), m.ID)
		}
	})
	return outcome
}

func (s timeSettings) call(ctx context.Context, t *testing.T, c *clustertest.Cluster, name string) error {
	site := &faultySite{t: t, fake: c, client: c.With(s.ClientConfig), config: s.Config}
	site.config.Slot, site.config.Start = member.EvictStalled, c.Start
	call := entryPoints[name]
	switch name {
	case "Remove":
		return removalOf(3).calls[name](ctx, site)
	case "Restart":
		return stopForRestart.calls[name](ctx, site)
	case "Promoter":
		call = afterAddAndStart(func(ctx context.Context, p program) error {
			promoter, err := learner.NewPromoter(p.client, s.Promoter.Every, p.config)
			require.NoError(t, err)
			return promoter.Run(ctx)
		})
	}
	return call(ctx, program{site.client, site.joiner("new", newURL), site.config})
}
