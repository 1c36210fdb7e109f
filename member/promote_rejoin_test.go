package member_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// panicOnLostLog ends the server of a member with etcd's panic on an outdated log. It returns a Config
// with Rejoin for that member's host.
func panicOnLostLog(fake *clustertest.Cluster, id cluster.ID) member.Config {
	time.Sleep(10 * time.Second)
	m, _ := fake.Member(id)
	fake.Kill(id)
	fake.ResetCalls()
	exit := &cluster.ExitError{Code: 2, Ended: time.Now(), Output: "panic: tocommit(99) is out of range [lastIndex(10)]"}
	return member.Config{
		Rejoin: true, HostFile: fileOf{url: m.PeerURLs[0]},
		Exited: func(context.Context) *cluster.ExitError { return exit },
	}
}

func TestPromoteWithRejoinKeepsVoterThatHasLostItsLog(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		_, err := learner.Promote(ctx, fake, 3, panicOnLostLog(fake, 3))
		assert.Empty(t, fake.Writes())
		require.ErrorIs(t, err, member.ErrDataLost)
		assert.Contains(t, hintOf(t, err), "call Join")
	})
}

func TestPromoteStepWithRejoinKeepsLearnerThatHasLostItsLog(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		id := addStandby(t, fake, joinerName, newPeerURL)
		_, err := learner.PromoteStep(ctx, fake, id, panicOnLostLog(fake, id), member.Memory{})
		assert.ErrorIs(t, err, member.ErrDataLost)
		assert.Empty(t, fake.Writes())
	})
}

func TestPromoterWithRejoinKeepsLearnerThatHasLostItsLog(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, _ context.Context, fake *clustertest.Cluster) {
		p, err := learner.NewPromoter(fake, 0, panicOnLostLog(fake, addStandby(t, fake, joinerName, newPeerURL)))
		require.NoError(t, err)
		require.ErrorIs(t, p.Run(timeLimit(t, time.Minute)), context.DeadlineExceeded)
		assert.Empty(t, fake.Writes())
	})
}

func TestPromoteWithRejoinPromotesHealthyLearner(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		id := addStandby(t, fake, joinerName, newPeerURL)
		config := bootConfig(fake.Host(newPeerURL))
		config.HostFile = fileOf{url: newPeerURL}
		r, err := learner.Promote(ctx, fake, id, config)
		require.NoError(t, err)
		assert.Equal(t, 4, r.Voters)
	})
}
