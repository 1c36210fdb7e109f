package learner_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// withSharedJoiner runs test with a cluster of one, a constructor of joiners, and a context that ends after a minute.
func withSharedJoiner(t *testing.T, test func(*testing.T, context.Context, *clustertest.Cluster, func(member.Config) *learner.LearnerJoiner)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		fake := clustertest.New(a)
		test(t, ctx, fake, func(config member.Config) *learner.LearnerJoiner {
			joiner, err := learner.NewJoiner(fake, "b", config)
			require.NoError(t, err)
			return joiner
		})
	})
}

func TestConcurrentJoinsWithIdempotentHookSucceed(t *testing.T) {
	withSharedJoiner(t, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster, create func(member.Config) *learner.LearnerJoiner) {
		joiner := create(member.Config{Start: fake.Start})
		var calls sync.WaitGroup
		for range 2 {
			calls.Go(func() {
				_, err := joiner.Join(ctx, b)
				assert.NoError(t, err)
			})
		}
		calls.Wait()
		assert.Len(t, fake.LiveVoters(), 2)
	})
}

func TestAbortAndAddWorkBesideWaitingJoin(t *testing.T) {
	withSharedJoiner(t, func(t *testing.T, ctx context.Context, _ *clustertest.Cluster, create func(member.Config) *learner.LearnerJoiner) {
		joiner := create(member.Config{})
		var join sync.WaitGroup
		defer join.Wait()
		join.Go(func() { _, _ = joiner.Join(ctx, b) })
		time.Sleep(10 * time.Second)
		_, err := joiner.Add(ctx, b)
		assert.NoError(t, err)
		assert.NoError(t, joiner.Abort(ctx, b))
	})
}

func TestHookMayCallItsJoiner(t *testing.T) {
	withSharedJoiner(t, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster, create func(member.Config) *learner.LearnerJoiner) {
		var joiner *learner.LearnerJoiner
		joiner = create(member.Config{Start: func(ctx context.Context, spec member.StartSpec) error {
			if _, err := joiner.Plan(ctx, b); err != nil {
				return err
			}
			return fake.Start(ctx, spec)
		}})
		_, err := joiner.Join(ctx, b)
		assert.NoError(t, err)
	})
}
