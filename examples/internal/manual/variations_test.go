package manual

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/examples/internal/fixture"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestOwnClientWithPeerTLSGrowsClusterWithMutualTLSToThreeVoters(t *testing.T) {
	t.Parallel()
	etcd := etcdtest.Start(t, 1, etcdtest.WithTLS())
	client := clientWithPeerTLS(etcd.Client(), etcd.PeerTLS())
	for _, name := range []string{"node-2", "node-3"} {
		node := etcd.NewServer(name)
		joiner, err := learner.NewJoiner(client, name, member.Config{
			Start: func(_ context.Context, s member.StartSpec) error { return node.Start(s.InitialCluster) },
		})
		require.NoError(t, err)
		_, err = joiner.Join(t.Context(), node.PeerURL)
		require.NoError(t, err)
	}
	fixture.AssertOnlyVoters(t, etcd, 3)
}
