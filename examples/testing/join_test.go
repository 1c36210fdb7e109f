package main

import (
	"context"
	"testing"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	_ "github.com/etcdjoin/etcdjoin/etcdtest/embedded" // runs etcd inside the test process
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
	etcdversion "go.etcd.io/etcd/api/v3/version"
)

func TestJoinAddsSecondVoter(t *testing.T) {
	t.Parallel()
	etcd := etcdtest.Start(t, 1)
	node := etcd.NewServer("node-2")
	gate, _ := learner.NewFeatureGate(learner.Beta) // on; gate.Set("EtcdLearnerMode=false") selects VotingJoiner
	joiner, err := gate.NewJoiner(cluster.NewClient(etcd.Client(), cluster.ClientConfig{}), node.Name, member.Config{
		ServerVersion: version.MustParse(etcdversion.Version), // the embedded server's release
		Start:         func(_ context.Context, s member.StartSpec) error { return node.Start(s.InitialCluster) },
	})
	if err != nil {
		t.Fatal(err)
	}
	if result, err := joiner.Join(t.Context(), node.PeerURL); err != nil || result.Voters != 2 {
		t.Fatal(result, err)
	}
}
