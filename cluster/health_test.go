package cluster_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
)

func TestAilingBlamesOnlyVoterThatDoesNotRespond(t *testing.T) {
	for want, fail := range map[string]func(*clustertest.Cluster, cluster.ID){
		"does not respond$":                       (*clustertest.Cluster).Pause,
		"does not respond: .*connection refused$": (*clustertest.Cluster).Kill,
	} {
		synctest.Test(t, func(t *testing.T) {
			fake := clustertest.New("http://10.0.0.1:2380", "http://10.0.0.2:2380", "http://10.0.0.3:2380")
			fail(fake, 3)
			s, err := cluster.Look(t.Context(), fake)
			require.NoError(t, err)
			require.Len(t, s.Ailing(), 1)
			assert.Regexp(t, "^voter 3 .*"+want, s.Ailing()[0].Error())
			assert.NotContains(t, s.Ailing()[0].Error(), "no endpoint responds")
		})
	}
}
