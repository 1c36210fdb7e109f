package model

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/internal/tests/wrap"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// formerLeader is a cluster in which voter 3 names itself as the leader of an earlier term.
type formerLeader struct {
	wrap.Cluster
	fake      *clustertest.Cluster
	committed atomic.Uint64
	respond   func(context.Context, *formerLeader) error // its response to a linearizable request
}

func neverResponds(ctx context.Context, _ *formerLeader) error {
	<-ctx.Done()
	return ctx.Err()
}

func besideFormerLeader(respond func(context.Context, *formerLeader) error) *formerLeader {
	fake := threeVoters()
	fake.SetVersion(0, "3.7.5")
	fake.Put(1000)
	time.Sleep(10 * time.Second)
	return &formerLeader{Cluster: fake, fake: fake, respond: respond}
}

func (f *formerLeader) rewrite(st cluster.Status) cluster.Status {
	if st.ID == 3 {
		st.Leader, st.Term, st.Index = 3, st.Term-1, f.committed.Load()
	}
	return st
}

func (f *formerLeader) Status(ctx context.Context, at cluster.Target) (cluster.Status, error) {
	st, err := f.Cluster.Status(ctx, at)
	return f.rewrite(st), err
}

func (f *formerLeader) Endpoints(ctx context.Context) ([]cluster.Endpoint, error) {
	endpoints, err := f.Cluster.Endpoints(ctx)
	for i, e := range endpoints {
		endpoints[i].Status = f.rewrite(e.Status)
	}
	return endpoints, err
}

func (f *formerLeader) List(ctx context.Context, from ...cluster.Target) (cluster.List, error) {
	if len(from) == 1 && slices.Equal(from[0].ClientURLs, []string{"http://c:2379"}) {
		if err := f.respond(ctx, f); err != nil {
			return cluster.List{}, err
		}
	}
	return f.Cluster.List(ctx, from...)
}

// replaceAsAdvised follows the hint for an old voter that still responds.
func replaceAsAdvised(ctx context.Context, c program) error {
	if err := entryPoints["Replace"](ctx, c); err == nil || !strings.Contains(err.Error(), "call Remove, then call Join") {
		return err
	}
	if err := member.Remove(ctx, c.client, 3, c.config); err != nil {
		return err
	}
	return entryPoints["Join"](ctx, c)
}

func TestFormerLeaderIsSecondClusterUnlessItIsStuck(t *testing.T) {
	level.Need(t, level.Medium)
	for name, tc := range map[string]struct {
		respond   func(context.Context, *formerLeader) error
		committed uint64
		want      error
	}{
		"stuck":            {neverResponds, 0, nil},
		"it serves":        {func(context.Context, *formerLeader) error { return nil }, 0, cluster.ErrDiverged},
		"it rejects":       {func(context.Context, *formerLeader) error { return errors.New("connection reset") }, 0, cluster.ErrDiverged},
		"its log is ahead": {neverResponds, 5000, cluster.ErrDiverged},
		"it commits slowly": {func(ctx context.Context, f *formerLeader) error {
			f.committed.Add(1)
			return neverResponds(ctx, f)
		}, 0, cluster.ErrDiverged},
	} {
		t.Run(name, func(t *testing.T) {
			entries := entryPoints
			if tc.want == nil {
				entries = allEntryPoints()
				entries["Replace"] = replaceAsAdvised
			}
			forEntryPoints(t, entries, func(t *testing.T, call entryPoint) {
				f := besideFormerLeader(tc.respond)
				f.committed.Store(tc.committed)
				err := call(within(t, 5*time.Minute), newProgram(t, f, member.Config{Start: f.fake.Start, AcceptNoMargin: true}))
				require.ErrorIs(t, err, tc.want)
				added, listed := f.fake.Member(newID)
				assert.Equal(t, tc.want == nil, listed && !added.Learner)
			})
		})
	}
}

func TestTwinThatHasStalledOnceIsReportedAfterItsNextCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := besideFormerLeader(func(ctx context.Context, f *formerLeader) error {
			if f.committed.Load() > 0 {
				return nil
			}
			return neverResponds(ctx, f)
		})
		f.fake.OwnEndpoints("http://a:2379")
		looker := cluster.NewLooker(t.Context(), f, func() {})
		defer looker.Close()
		promoter, err := learner.NewPromoter(f, 0, member.Config{})
		require.NoError(t, err)
		for _, want := range []error{nil, cluster.ErrDiverged} {
			_, err = looker.Look(t.Context(), true)
			assert.ErrorIs(t, err, want)
			_, err = promoter.Tend(t.Context())
			assert.ErrorIs(t, err, want)
			f.committed.Add(1)
		}
	})
}
