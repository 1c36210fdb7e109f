package model

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

const (
	unseenURL              = "http://d:2380"
	unseenID    cluster.ID = 4
	unseenStall            = time.Minute
)

// unseenJoin is a join by a caller that can read through the learner only on its client port.
type unseenJoin struct {
	cluster *clustertest.Cluster
	joiner  *learner.LearnerJoiner
	config  member.Config
}

var unseenEntryPoints = map[string]func(context.Context, unseenJoin) error{
	"Join": func(ctx context.Context, u unseenJoin) error {
		_, err := u.joiner.Join(ctx, unseenURL)
		return err
	},
	"Replace": func(ctx context.Context, u unseenJoin) error {
		_, err := u.joiner.Replace(ctx, 3, unseenURL)
		return err
	},
	"Step": func(ctx context.Context, u unseenJoin) error {
		return stepUntilDone(func(m member.Memory) (member.StepResult, error) { return u.joiner.Step(ctx, unseenURL, m) })
	},
	"Promote": func(ctx context.Context, u unseenJoin) error {
		if err := u.addAndStart(ctx); err != nil {
			return err
		}
		_, err := learner.Promote(ctx, u.cluster, unseenID, u.config)
		return err
	},
	"PromoteStep": func(ctx context.Context, u unseenJoin) error {
		if err := u.addAndStart(ctx); err != nil {
			return err
		}
		return stepUntilDone(func(m member.Memory) (member.StepResult, error) {
			return learner.PromoteStep(ctx, u.cluster, unseenID, u.config, m)
		})
	},
}

func (u unseenJoin) addAndStart(ctx context.Context) error {
	spec, err := u.joiner.Add(ctx, unseenURL)
	if err != nil {
		return err
	}
	return u.cluster.Start(ctx, spec)
}

func stepUntilDone(step func(member.Memory) (member.StepResult, error)) (err error) {
	var did member.StepResult
	for err == nil && did.Did != member.DoDone {
		time.Sleep(did.After)
		did, err = step(did.Memory)
	}
	return err
}

func TestCatchUpWithoutPeerAccessStallsOnlyIfServerFails(t *testing.T) {
	later := func(do func(cluster.ID)) { time.AfterFunc(unseenStall/2, func() { do(unseenID) }) }
	for name, tc := range map[string]struct {
		prepare func(*clustertest.Cluster)
		want    error
	}{
		"long snapshot":       {func(*clustertest.Cluster) {}, nil},
		"long log":            {func(c *clustertest.Cluster) { c.SnapshotJoin(false) }, nil},
		"long restore":        {func(c *clustertest.Cluster) { c.Timing.CatchUp, c.Timing.Restore = time.Second, 3*unseenStall }, nil},
		"late client URLs":    {func(c *clustertest.Cluster) { c.SnapshotJoin(false); c.Timing.Publish = 2 * unseenStall }, nil},
		"server never starts": {func(c *clustertest.Cluster) { c.Timing.Boot = time.Hour }, member.ErrStalled},
		"server dies":         {func(c *clustertest.Cluster) { later(c.Kill) }, member.ErrStalled},
		"server hangs":        {func(c *clustertest.Cluster) { later(c.Pause) }, member.ErrStalled},
		"client port hangs":   {func(c *clustertest.Cluster) { c.Timing.CatchUp, c.Timing.Serve = time.Second, time.Hour }, member.ErrStalled},
		"firewall":            {func(c *clustertest.Cluster) { c.Timing.CatchUp = time.Second; c.Hide(unseenID, true) }, member.ErrStalled},
		"snapshots fail":      {func(c *clustertest.Cluster) { c.Timing.CatchUp = 10 * time.Second; c.BreakSnapshots(unseenID, -1) }, member.ErrStalled},
	} {
		for entry, call := range unseenEntryPoints {
			t.Run(name+"/"+entry, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := clustertest.New("http://a:2380", "http://b:2380", "http://c:2380")
					c.Put(1000)
					c.SetDatabase(20 << 20)
					c.NoPeerRead(true)
					c.SnapshotJoin(true)
					c.Timing.CatchUp = 3 * unseenStall
					tc.prepare(c)
					config := member.Config{Start: c.Start, StallTimeout: unseenStall}
					joiner, err := learner.NewJoiner(c, "new", config)
					require.NoError(t, err)
					ctx, cancel := context.WithTimeout(t.Context(), 10*unseenStall)
					defer cancel()
					err = call(ctx, unseenJoin{c, joiner, config})
					require.ErrorIs(t, err, tc.want)
					if name == "firewall" {
						require.NotContains(t, err.Error(), "its client URL", "the learner has published one")
					}
				})
			})
		}
	}
}
