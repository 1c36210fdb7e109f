package decide

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
)

func TestHintNamesPeerURLOnlyIfOnlyVoterIsUnreachable(t *testing.T) {
	first := cluster.Seen{Member: cluster.Member{ID: 1, Name: "m1", PeerURLs: []string{"http://10.0.0.1:2380"}}}
	second := cluster.Seen{Member: cluster.Member{ID: 2, Name: "m2", PeerURLs: []string{"http://10.0.0.2:2380"}}}
	alone := cluster.Snapshot{Members: []cluster.Seen{first}}
	timedOut := &Survey{Ports: Ports{LeaderErr: context.DeadlineExceeded}}

	assert.Regexp(t, "http://10.0.0.1:2380.*etcdctl member update 1", UnreachableVoter(alone, timedOut))
	assert.Empty(t, UnreachableVoter(alone, &Survey{}), "the peer port responds")
	assert.Empty(t, UnreachableVoter(alone, nil), "the peer port was not tried")
	assert.Empty(t, UnreachableVoter(cluster.Snapshot{Members: []cluster.Seen{first, second}}, timedOut), "another voter may respond")
}
