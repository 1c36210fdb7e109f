package ownclient

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/examples/internal/fixture"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

// releaseOfBinary reads the release of a test server's binary as the README advises.
func releaseOfBinary(t *testing.T, name string) version.Version {
	release, err := (&manifest.Process{Program: etcdtest.Binary(t, name)}).Version(t.Context())
	require.NoError(t, err)
	return release
}

func TestJoinClusterRefusesEtcd36InClusterOf34AndUpgradesItTo35ByReplacement(t *testing.T) {
	level.Need(t, level.Large)
	t.Parallel()
	tooNew, next := releaseOfBinary(t, "3.6.18"), releaseOfBinary(t, "3.5.37")
	etcd := etcdtest.Start(t, 3, etcdtest.WithVersion("3.4.13"))
	var successors []*etcdtest.Server
	for i := range 3 {
		successors = append(successors, etcd.NewServer(fmt.Sprint("new-", i)))
	}
	all := slices.Concat(etcd.Servers(), successors)
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	join := func(node *etcdtest.Server, release version.Version) error {
		node.UseVersion(release.String())
		return joinCluster(ctx, etcd.ClientFor(all...), node.Name, node.PeerURL, configFor(node, release, node.Start))
	}

	var refusal *member.JoinError
	require.ErrorAs(t, join(successors[0], tooNew), &refusal)
	require.ErrorIs(t, refusal, member.ErrSkew)
	assert.False(t, refusal.Changed)
	fixture.AssertOnlyVoters(t, etcd, 3)

	writers := etcd.WritersTo(2, 20*time.Millisecond, all...)
	for i, old := range etcd.Servers() {
		require.NoError(t, join(successors[i], next))
		client := cluster.NewClient(etcd.ClientFor(all...), cluster.ClientConfig{})
		require.NoError(t, member.Remove(ctx, client, cluster.ID(old.MemberID()), member.Config{}))
		old.Kill()
	}
	report, err := writers.Check(ctx)
	require.NoError(t, err)
	assert.NotZero(t, report.Acknowledged)
	state, err := cluster.AwaitHealth(ctx, cluster.NewClient(etcd.ClientFor(successors...), cluster.ClientConfig{}))
	require.NoError(t, err)
	assert.Len(t, state.Voters(), 3)
	assert.Equal(t, next, version.Lowest(state.ServerVersions()...))
}
