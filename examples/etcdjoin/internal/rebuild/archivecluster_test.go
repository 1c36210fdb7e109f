package rebuild

import (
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
