package main

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	etcdversion "go.etcd.io/etcd/api/v3/version"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	_ "github.com/etcdjoin/etcdjoin/etcdtest/embedded" // runs etcd inside the test process
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

func TestJoinSucceedsOnEmbeddedEtcd(t *testing.T) {
	etcd := etcdtest.Start(t, 1) // a cluster with one member
	node := etcd.NewServer("node-2")
	client := cluster.NewClient(etcd.Client(), cluster.ClientConfig{})
	defer client.Close()
	start := func(_ context.Context, s member.StartSpec) error { return node.Start(s.InitialCluster) }
	joiner, err := learner.NewJoiner(client, node.Name, member.Config{Start: start, ServerVersion: version.MustParse(etcdversion.Version)})
	require.NoError(t, err)
	_, err = joiner.Join(t.Context(), node.PeerURL)
	require.NoError(t, err)
}
