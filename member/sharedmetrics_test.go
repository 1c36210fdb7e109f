package member_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/tests/wrap"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// embeddedServers returns only the metrics that remain if all servers run in one process.
type embeddedServers struct{ wrap.Cluster }

func (c embeddedServers) Metrics(ctx context.Context, at cluster.Target) (cluster.Metrics, error) {
	m, err := c.Cluster.Metrics(ctx, at)
	return cluster.Metrics{ServerID: m.ServerID, Peers: m.Peers, Began: m.Began}, err
}

func TestCatchUpLongerThanStallTimeoutSucceedsIfMetricsAreShared(t *testing.T) {
	withVoters(t, 1, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		fake.Put(6000)
		fake.ReceiveRate(2, 100)
		config := member.Config{Start: fake.Start, MetricsURL: "http://10.0.0.9:2381", StallTimeout: 20 * time.Second}
		joiner, err := learner.NewJoiner(embeddedServers{fake}, "new", config)
		require.NoError(t, err)
		began := time.Now()
		_, err = joiner.Join(ctx, newPeerURL)
		require.NoError(t, err)
		require.Greater(t, time.Since(began), config.StallTimeout)
	})
}
