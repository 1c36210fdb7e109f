package hosts

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// guardedCluster returns three voters and a guard that reaches them by their pod names.
func guardedCluster() (*clustertest.Cluster, Guard) {
	fake := clustertest.New(a, b, c)
	for _, m := range fake.Members() {
		fake.Route("https://etcd-"+m.Name+":2379", m.ID)
	}
	return fake, Guard{Etcd: fake.With(TunnelConfig(nil))}
}

// reconcileRelease calls ReleaseStep until the member is released or ReleaseStep fails.
func reconcileRelease(t *testing.T, g Guard, id cluster.ID) error {
	ctx, status := within(t, time.Hour), MachineStatus{MemberID: id}
	for !status.Released {
		began := time.Now()
		after, err := g.ReleaseStep(ctx, &status)
		require.Less(t, time.Since(began), 10*time.Second, "virtual time of one reconcile")
		if err != nil {
			assert.False(t, status.Released)
			return err
		}
		time.Sleep(after)
	}
	return nil
}

func TestMayGrowRefusesNewMachineWhileLearnerIsStillJoining(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake, g := guardedCluster()
		require.NoError(t, g.MayGrow(t.Context()))
		fake.AddRaw(cluster.Member{PeerURLs: []string{d}, Learner: true})
		require.ErrorContains(t, g.MayGrow(t.Context()), "is still joining")
	})
}

func TestReleaseStepRemovesLeaderWithoutBlocking(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake, g := guardedCluster()
		require.NoError(t, reconcileRelease(t, g, 1))
		assert.Equal(t, []string{"m2", "m3"}, voters(fake))
		assert.NotZero(t, fake.Leader())
		require.NoError(t, reconcileRelease(t, g, 1), "the member is already removed")
	})
}

func TestGuardKeepsMemberThatQuorumNeeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake, g := guardedCluster()
		fake.Kill(2)
		time.Sleep(time.Minute)
		require.Error(t, g.MayGrow(t.Context()))
		require.ErrorIs(t, reconcileRelease(t, g, 3), member.ErrQuorumAtRisk)
		require.NoError(t, reconcileRelease(t, g, 2), "the dead member can be removed")
		assert.Equal(t, []string{"m1", "m3"}, voters(fake))
	})
}

func TestGuardReleaseTransfersLeadershipToSuccessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake, g := guardedCluster()
		for range 2 {
			require.NoError(t, g.Release(within(t, time.Hour), "m1", "m3"))
			assert.EqualValues(t, 3, fake.Leader())
			assert.Equal(t, []string{"m2", "m3"}, voters(fake))
		}
	})
}

func TestGuardReleaseRefusesAmbiguousName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clustertest.New(a, b, c)
		fake.SetName(3, "m2")
		require.ErrorContains(t, Guard{Etcd: fake}.Release(t.Context(), "m2", ""), "several members")
	})
}

func TestGuardReleaseCanBeRepeatedBesideLearnerOfAnotherMachine(t *testing.T) {
	for _, started := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			fake := clustertest.New(a, b, c)
			g := Guard{Etcd: fake}
			require.NoError(t, g.Release(within(t, time.Hour), "m3", ""))
			spec, err := learner.Add(within(t, time.Hour), fake, "m4", d, member.Config{})
			require.NoError(t, err)
			if started {
				require.NoError(t, fake.Start(t.Context(), spec))
				time.Sleep(time.Minute)
			}
			require.NoError(t, g.Release(within(t, time.Hour), "m3", ""), "started: %t", started)
			assert.Len(t, fake.Members(), 3, "started: %t", started)
		})
	}
}

func TestReleaseStepRemovesUnstartedMemberThatReleaseKeeps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake, g := guardedCluster()
		spec, err := learner.Add(t.Context(), fake, "m4", d, member.Config{})
		require.NoError(t, err)
		require.NoError(t, g.Release(within(t, time.Hour), "m4", ""))
		require.ErrorContains(t, g.MayGrow(t.Context()), "is still joining")

		require.NoError(t, reconcileRelease(t, g, spec.MemberID))
		require.NoError(t, g.MayGrow(t.Context()))
	})
}

// A restore from a snapshot has changed the IDs, and has kept only some of the machines.
func TestReleaseStepWithIDFromBeforeRestoreFindsMemberByPeerURL(t *testing.T) {
	for url, remaining := range map[string][]string{c: {"m1", "m2"}, d: {"m1", "m2", "m3"}} {
		synctest.Test(t, func(t *testing.T) {
			const formerID = 0x8e9e05c52164694d
			fake := clustertest.New(a, b, c)
			g := Guard{Etcd: fake}
			require.ErrorIs(t, reconcileRelease(t, g, formerID), member.ErrNoMember, "without a peer URL")
			ctx := within(t, time.Hour)
			for status := (MachineStatus{MemberID: formerID, PeerURL: url}); !status.Released; {
				after, err := g.ReleaseStep(ctx, &status)
				require.NoError(t, err)
				time.Sleep(after)
			}
			assert.Equal(t, remaining, voters(fake))
		})
	}
}
