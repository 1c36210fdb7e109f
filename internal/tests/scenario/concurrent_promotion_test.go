package scenario_test

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// Another client promotes the learner during a slow hook or permission check, just before the
// removal.
func TestConcurrentlyPromotedLearnerIsNotRemoved(t *testing.T) {
	verbs := map[string]func(context.Context, *clustertest.Cluster, member.Config) error{
		"abort": func(ctx context.Context, fake *clustertest.Cluster, config member.Config) error {
			j, err := learner.NewJoiner(fake, "new", config)
			assert.NoError(t, err)
			return j.Abort(ctx, d)
		},
		"remove with OnlyLearner": func(ctx context.Context, fake *clustertest.Cluster, config member.Config) error {
			config.OnlyLearner = true
			return member.Remove(ctx, fake, 4, config)
		},
	}
	for verb, do := range verbs {
		for _, slow := range []clustertest.Op{clustertest.OpMayChange, "hook"} {
			t.Run(verb+"/"+string(slow), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					fake := clustertest.New(a, b, c)
					addRunningLearner4(fake)
					promote := func() { fake.Promoted(4) }
					fake.Fault(slow, 1, clustertest.Fault{OnCall: promote})
					var config member.Config
					if slow == "hook" {
						config.MayRemove = func(context.Context, cluster.Member) error { promote(); return nil }
					}
					assert.ErrorIs(t, do(t.Context(), fake, config), member.ErrVoter)
					m, listed := fake.Member(4)
					assert.True(t, listed && !m.Learner)
				})
			})
		}
	}
}
