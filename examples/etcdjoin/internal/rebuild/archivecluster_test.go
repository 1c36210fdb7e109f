package rebuild

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestArchiveClusterRefusesSuccessorWithoutQuorum(t *testing.T) {
	err := new(dataHost).checkSuccessor(t.Context(), cluster.Snapshot{ClusterID: 2, NoQuorum: true}, 1)
	require.ErrorIs(t, err, cluster.ErrNoQuorum)
	assert.True(t, member.Retryable(withState(err, nothingChanged)))
}

func TestVerdictOfMetricsCountsOnlyServerWithOwnID(t *testing.T) {
	for leader, want := range []verdict{noLeader, hasLeader} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, "etcd_server_has_leader %d\netcd_server_id{server_id=\"a1\"} 1\n", leader)
		}))
		assert.Equal(t, want, verdictOfMetrics(t.Context(), server.URL, 0xa1))
		assert.Equal(t, unchecked, verdictOfMetrics(t.Context(), server.URL, 0xb2))
		server.Close()
	}
}
