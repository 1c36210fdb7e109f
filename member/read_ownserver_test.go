package member_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/member"
)

const firstClientURL = "http://10.0.0.1:2379"

func TestRollingReplacementContinuesAfterOnlyEndpointIsRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clusterOf(3)
		fake.OwnEndpoints(firstClientURL)
		for id := cluster.ID(4); id <= 6; id++ {
			_, err := joinerAt(t, fake, fmt.Sprint("m", id), peerURL(id)).Replace(t.Context(), id-3, peerURL(id))
			require.NoError(t, err)
		}
		fake.OwnEndpoints(firstClientURL)
		_, err := cluster.Look(t.Context(), fake)
		assert.ErrorIs(t, err, cluster.ErrUnreachable, "a new client has seen no members")
	})
}

func TestJoinAtRebootUsesOwnServerIfEndpointIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clusterOf(3)
		fake.OwnEndpoints(firstClientURL)
		fake.Kill(1)
		fake.Kill(3)
		result, err := joinerAt(t, fake, "m3", peerURL(3)).Join(t.Context(), peerURL(3))
		require.NoError(t, err)
		assert.Equal(t, 3, result.Voters)
	})
}

func TestLeaveAndAbortUseOwnServerIfEndpointIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clusterOf(5)
		fake.Kill(1)
		time.Sleep(time.Minute)
		fake.OwnEndpoints(firstClientURL)
		host := fake.HostOf(3)
		require.NoError(t, member.Leave(t.Context(), fake, 3, member.Config{DataDir: host, StopMember: host.StopMember}))
		fake.OwnEndpoints(firstClientURL)
		require.NoError(t, joinerAt(t, fake, "m4", peerURL(4), func(c *member.Config) { c.AlsoVoter = true }).Abort(t.Context(), peerURL(4)))
		assert.Len(t, fake.Members(), 3)
	})
}

func TestJoinIgnoresOwnServerThatHasFoundedItsOwnCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clusterOf(1)
		fake.Kill(1)
		fake.Stranger(peerURL(2))
		_, err := joinerAt(t, fake, "m2", peerURL(2)).Join(t.Context(), peerURL(2))
		assert.ErrorIs(t, err, cluster.ErrUnreachable)
	})
}

// dataOfSecondMember is a data directory that has recorded the members 1 and 2.
type dataOfSecondMember struct{ member.DataDir }

func (dataOfSecondMember) History(context.Context) (cluster.DataHistory, error) {
	return cluster.DataHistory{Members: []cluster.Member{{ID: 1}, {ID: 2}}, Founder: 1}, nil
}

func TestJoinAtRebootUsesOwnServerThatHasReplacedTheOnlyEndpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clusterOf(1)
		_, err := joinerAt(t, fake, "m2", peerURL(2)).Replace(t.Context(), 1, peerURL(2))
		require.NoError(t, err)
		fake.Kill(1)
		fake.Kill(2)
		fake.OwnEndpoints(firstClientURL)
		_, err = joinerAt(t, fake, "m2", peerURL(2), func(c *member.Config) { c.DataDir = dataOfSecondMember{c.DataDir} }).Join(t.Context(), peerURL(2))
		assert.NoError(t, err)
	})
}

// dataWithSnapshot is a data directory that has a raft snapshot and has applied the given index.
type dataWithSnapshot struct {
	member.DataDir
	index uint64
}

func (d dataWithSnapshot) Inspect(ctx context.Context) (cluster.DataInfo, error) {
	info, err := d.DataDir.Inspect(ctx)
	info.Snapshot = true
	return info, err
}

func (d dataWithSnapshot) AppliedIndex(context.Context) (uint64, error) { return d.index, nil }

func TestJoinUsesOwnServerThatIsAloneOnlyIfItWasRestored(t *testing.T) {
	for index, want := range map[uint64]error{1: nil, 0: cluster.ErrUnreachable, 10001: cluster.ErrUnreachable} {
		synctest.Test(t, func(t *testing.T) {
			fake := clusterOf(1)
			fake.Kill(1)
			fake.OwnEndpoints("http://10.0.0.2:2379")
			_, err := joinerAt(t, fake, "m1", peerURL(1), func(c *member.Config) { c.DataDir = dataWithSnapshot{c.DataDir, index} }).Join(t.Context(), peerURL(1))
			assert.ErrorIs(t, err, want, "applied index %d", index)
		})
	}
}
