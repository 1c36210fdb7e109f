package installer

import (
	"testing"

	"github.com/etcdjoin/etcdjoin/etcdtest"
	_ "github.com/etcdjoin/etcdjoin/etcdtest/embedded" // runs the servers inside the test process
)

func TestJoinAddsSecondVoter(t *testing.T) {
	etcd := etcdtest.Start(t, 1)
	node := etcd.NewServer("node-2")
	result, err := Join(t.Context(), etcd.Client(), node.Name, node.PeerURL, node.Dir, node.Start)
	if err != nil || result.Voters != 2 {
		t.Fatal(result, err)
	}
}
