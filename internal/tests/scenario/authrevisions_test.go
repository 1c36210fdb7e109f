package scenario_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/ask"
	"github.com/etcdjoin/etcdjoin/internal/tests/wrap"
)

func TestAuthRevisionsAreRequestedOnlyIfClusterHasHadUsers(t *testing.T) {
	for revision, requests := range map[uint64]int{1: 0, 2: 4} {
		synctest.Test(t, func(t *testing.T) {
			fake := clustertest.New("http://a:2380")
			s, err := cluster.Look(t.Context(), fake)
			require.NoError(t, err)
			a := &ask.Cluster{Client: wrap.AuthRevisions{Cluster: fake, Of: func(cluster.ID) uint64 { return revision }}}
			a.Reach.EndpointTimeout = time.Second
			_, err = a.Metrics(t.Context(), s.Members[0].Target)
			require.NoError(t, err)

			before := fake.Count(clustertest.OpMetrics)
			a.AuthRevisions(t.Context(), s, s.Members[0])
			assert.Equal(t, requests, fake.Count(clustertest.OpMetrics)-before)
		})
	}
}
