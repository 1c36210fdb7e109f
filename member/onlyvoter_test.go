package member_test

import (
	"context"
	"maps"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestCallThatNeedsSecondVoterIsRetryableOnlyWhileLearnerRuns(t *testing.T) {
	calls := maps.Clone(removals)
	calls["MoveLeader"] = func(ctx context.Context, client cluster.Client, _ cluster.ID, config member.Config) error {
		_, err := member.MoveLeader(ctx, client, 0, config)
		return err
	}
	calls["VotingJoiner"] = func(ctx context.Context, client cluster.Client, _ cluster.ID, config member.Config) error {
		j, err := member.NewVotingJoiner(client, "third", config)
		if err == nil {
			_, err = j.Add(ctx, peerURL(3))
		}
		return err
	}
	for name, call := range calls {
		t.Run(name, func(t *testing.T) {
			withVoters(t, 1, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
				retryable := func() bool {
					time.Sleep(10 * time.Second)
					err := call(ctx, fake, 1, member.Config{})
					require.Error(t, err)
					return member.Retryable(err)
				}
				assert.False(t, retryable(), "no learner")

				fake.Timing.CatchUp = 30 * time.Second
				j := joinerAt(t, fake, "new", newPeerURL)
				spec, err := j.Add(ctx, newPeerURL)
				require.NoError(t, err)
				assert.False(t, retryable(), "the learner has never run")

				require.NoError(t, fake.Host(newPeerURL).Start(ctx, spec))
				assert.True(t, retryable(), "the learner catches up")
				fake.Hide(spec.MemberID, true)
				assert.True(t, retryable(), "only the leader reaches the learner")
				fake.Hide(spec.MemberID, false)
				fake.Kill(spec.MemberID)
				assert.False(t, retryable(), "the learner is dead")

				_, err = j.Join(ctx, newPeerURL)
				require.NoError(t, err)
				assert.NoError(t, call(ctx, fake, 1, member.Config{}))
			})
		})
	}
}
