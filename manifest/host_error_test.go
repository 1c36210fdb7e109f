package manifest

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

func TestJoinErrorForInvalidSpecMentionsFieldInsteadOfHook(t *testing.T) {
	spec := hookSpec(t)
	spec.MetricsURLs = []string{""}
	config := spec.StaticPod(filepath.Join(t.TempDir(), "etcd.yaml"))
	config.ServerVersion, config.AcceptNoMargin = version.Version{}, true
	joiner, err := member.NewVotingJoiner(clustertest.NewInstant("http://10.0.0.11:2380"), "cp-2", config)
	require.NoError(t, err)

	_, err = joiner.Join(t.Context(), "http://10.0.0.12:2380")
	require.ErrorIs(t, err, member.ErrHook)
	require.ErrorContains(t, err, "MetricsURLs[0]")
	assert.NotContains(t, err.Error(), "hook")
	assert.NotContains(t, err.Error(), "0.0.0.0")
}
