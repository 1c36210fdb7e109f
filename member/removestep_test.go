package member_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/stretchr/testify/require"
)

// reconcileRemoval calls RemoveStep as a controller would, for at most 20 s.
func reconcileRemoval(t *testing.T, client cluster.Client, id cluster.ID, keepMemory bool) (steps int, done bool) {
	var memory member.Memory
	for began := time.Now(); time.Since(began) < 20*time.Second && !done; steps++ {
		step, err := member.RemoveStep(t.Context(), client, id, member.Config{}, memory)
		require.NoError(t, err)
		if done = step.Did == member.DoDone; keepMemory {
			memory = step.Memory
		}
		time.Sleep(step.After)
	}
	return steps, done
}

func onVotersABC(t *testing.T, test func(*testing.T, *clustertest.Cluster)) {
	synctest.Test(t, func(t *testing.T) { test(t, clustertest.New("http://a:2380", "http://b:2380", "http://c:2380")) })
}

func TestRemoveStepBacksOffIfNoEndpointResponds(t *testing.T) {
	onVotersABC(t, func(t *testing.T, fake *clustertest.Cluster) {
		fake.OwnEndpoints("http://gone:2379")
		steps, done := reconcileRemoval(t, fake, 3, true)
		require.False(t, done)
		require.Less(t, steps, 60)
	})
}

func TestRemoveStepFinishesAfterRemovingTheOnlyEndpoint(t *testing.T) {
	for id, endpoint := range map[cluster.ID]string{1: "http://a:2379", 3: "http://c:2379"} {
		onVotersABC(t, func(t *testing.T, fake *clustertest.Cluster) {
			fake.OwnEndpoints(endpoint)
			_, done := reconcileRemoval(t, fake, id, true)
			require.True(t, done, endpoint)
			require.Len(t, fake.Members(), 2)
		})
	}
}

func TestRemoveStepFinishesWithoutMemory(t *testing.T) {
	for _, id := range []cluster.ID{1, 3, 99} { // the leader, a follower, a removed member
		onVotersABC(t, func(t *testing.T, fake *clustertest.Cluster) {
			fake.Removed(fake.AddRaw(cluster.Member{ID: 99, Learner: true, PeerURLs: []string{newPeerURL}}))
			_, done := reconcileRemoval(t, fake, id, false)
			require.True(t, done, id)
			_, listed := fake.Member(id)
			require.False(t, listed)
		})
	}
}

func TestRemoveRefusesLastVoterWithTrustedCertificateOnClientPort(t *testing.T) {
	onVotersABC(t, func(t *testing.T, fake *clustertest.Cluster) {
		fake.FaultAll(clustertest.OpStatus, clustertest.Fault{At: 2, Before: errors.New("tls: failed to verify certificate: x509: certificate signed by unknown authority")})
		require.NoError(t, member.Remove(t.Context(), fake, 3, member.Config{}))
		require.ErrorIs(t, member.Remove(t.Context(), fake, 1, member.Config{}), cluster.ErrTLS)
		require.Len(t, fake.Members(), 2)
		require.NoError(t, member.Remove(t.Context(), fake, 2, member.Config{}))
	})
}
