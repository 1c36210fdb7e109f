package ownclient

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/examples/internal/fixture"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

func TestJoinRestartsMemberWhileNoEndpointResponds(t *testing.T) {
	t.Parallel()
	etcd := etcdtest.Start(t, 1, etcdtest.WithVersion(fixture.Release))
	node, client := etcd.Servers()[0], etcd.Client()
	node.Kill()
	config := configFor(node, version.MustParse(fixture.Release), node.Start)
	require.NoError(t, joinCluster(t.Context(), client, node.Name, node.PeerURL, config))
	fixture.AssertOnlyVoters(t, etcd, 1)
}

// A program often gives the context from signal.NotifyContext both to its etcd client and to the call.
func TestInterruptedJoinRemovesItsLearnerIfOwnClientHasSameContext(t *testing.T) {
	t.Parallel()
	etcd := etcdtest.Start(t, 1, etcdtest.WithVersion(fixture.Release))
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	own, err := clientv3.New(clientv3.Config{Endpoints: etcd.Client().Endpoints(), Context: ctx})
	require.NoError(t, err)
	defer own.Close()
	node := etcd.NewServer("node-2")
	config := member.Config{Start: func(context.Context, member.StartSpec) error { interrupt(); return nil }}
	require.ErrorIs(t, joinCluster(ctx, own, node.Name, node.PeerURL, config), context.Canceled)
	fixture.AssertOnlyVoters(t, etcd, 1)
}

func TestOwnClientWithoutPeerTLSJoinsClusterWithMutualTLS(t *testing.T) {
	t.Parallel()
	etcd := etcdtest.Start(t, 1, etcdtest.WithVersion(fixture.Release), etcdtest.WithTLS())
	node := etcd.NewServer("node-2")
	config := configFor(node, version.MustParse(fixture.Release), node.Start)
	require.NoError(t, joinCluster(t.Context(), etcd.Client(), node.Name, node.PeerURL, config))
	fixture.AssertOnlyVoters(t, etcd, 2)
}
