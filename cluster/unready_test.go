package cluster_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/classify"
)

// A learner that is catching up ends each read with one of these responses. If one counts as a failed connection, a
// join from another host advises to open the peer port and to correct the NAT.
func TestResponseOfLaggingLearnerIsNoFailedConnection(t *testing.T) {
	for _, text := range []string{"failed linearized read: context deadline exceeded", "failed linearized read: etcdserver: request timed out"} {
		response := &cluster.Unready{Status: 500, Text: text}
		assert.False(t, classify.NoConnection("https://new:2380: "+response.Error()), text)
	}
}
