package main

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	apps "k8s.io/api/apps/v1"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
)

// The user has moved the data to a new claim without labels, for example to change the StorageClass.
func TestVoterOnRestoredClaimIsKeptDuringLongDrain(t *testing.T) {
	simulate(t, 3, func(t *testing.T, k *simulation) {
		k.slots[1].claim.Labels = nil
		k.runFor(30 * time.Second)

		k.slots[1].cordoned = true
		k.slots[1].deletePod()
		k.runFor(2 * k.input.replaceAfter)
		k.slots[1].cordoned = false
		k.runUntilDone()
		assert.Zero(t, k.fake.Count(clustertest.OpRemove), "removals")
	})
}

func TestVoterOnEmptyNewClaimIsReplacedWithoutDiscard(t *testing.T) {
	simulate(t, 3, func(t *testing.T, k *simulation) {
		k.slots[1].deleteClaim()
		k.slots[1].deletePod()
		k.runUntilDone()
		assert.Equal(t, 1, k.fake.Count(clustertest.OpRemove), "removals")
	})
}

func TestClusterOnRestoredClaimsShrinksGrowsAndReplacesLostVolume(t *testing.T) {
	simulate(t, 3, func(_ *testing.T, k *simulation) {
		for i := range 3 {
			k.slots[i].claim.Labels = nil
		}
		k.input.size = 2
		k.runUntilDone()

		k.slots[2].deleteClaim()
		k.input.size = 3
		k.runUntilDone()

		k.slots[1].deleteClaim()
		k.slots[1].deletePod()
		k.runUntilDone()
	})
}

// The claim was deleted by mistake, so only the pod keeps the volume. Then etcd exits once.
func TestUpdateKeepsDataOfStoppedVoterWhoseClaimIsDeleted(t *testing.T) {
	simulate(t, 1, func(t *testing.T, k *simulation) {
		k.slots[0].deleteClaim()
		k.changeSettings()
		k.runFor(30 * time.Second)

		k.fake.Kill(1)
		k.slots[0].started = time.Now() // the operator sees the stopped pod before its restart
		k.runFor(time.Minute)
		data, err := k.slots[0].host.Inspect(t.Context())
		require.NoError(t, err)
		assert.Equal(t, cluster.DataMember, data.Kind, "the only copy of the data")
		assert.Contains(t, k.status.message, "loses its data when its pod is deleted")
	})
}

func TestWipedVoterWithOutdatedPodAndDeletedClaimIsReplaced(t *testing.T) {
	simulate(t, 3, func(t *testing.T, k *simulation) {
		k.fake.Wipe(2)
		k.slots[1].deleteClaim()
		k.slots[1].pod.Labels[apps.StatefulSetRevisionLabel] = "earlier"
		k.runUntilDone()
		assert.Equal(t, 1, k.fake.Count(clustertest.OpRemove), "removals")
	})
}

func TestUpdateOfHealthyClusterFinishesAndKeepsQuorum(t *testing.T) {
	simulate(t, 3, func(t *testing.T, k *simulation) {
		k.changeSettings()
		k.runUntilDone()
		assert.False(t, k.fake.QuorumLost(), "the quorum was lost")
	})
}

func TestUpdateFinishesIfEachEtcdHasExited(t *testing.T) {
	simulate(t, 3, func(_ *testing.T, k *simulation) {
		for i := range 3 {
			k.fake.Kill(cluster.ID(i + 1))
			k.slots[i].started = time.Now().Add(time.Hour) // only a new pod starts etcd again
		}
		k.changeSettings()
		k.runUntilDone()
	})
}

func TestUpdateOfOneOrTwoVotersFinishesIfUserDeletesTheirPods(t *testing.T) {
	for _, voters := range []int{1, 2} {
		simulate(t, voters, func(t *testing.T, k *simulation) {
			k.changeSettings()
			for i := range voters {
				k.runFor(time.Minute)
				require.Contains(t, k.status.message, "delete the pod and accept an outage")
				k.slots[i].deletePod()
			}
			k.runUntilDone()
		})
	}
}

// The learner passes the promotion check during its shutdown. If it became the second voter, its exit would cost the quorum.
func TestLearnerIsNotPromotedWhileItsPodIsTerminating(t *testing.T) {
	simulate(t, 1, func(t *testing.T, k *simulation) {
		k.input.size = 3
		k.fake.FaultNext(clustertest.OpStart, clustertest.Fault{OnDone: k.slots[1].deletePod})
		k.runUntilDone()
		assert.Equal(t, 3, k.fake.Count(clustertest.OpStart), "the second member starts twice, and the third once")
		assert.False(t, k.fake.QuorumLost(), "the quorum was lost")
	})
}

// With two voters, the restart of either is an outage.
func TestUpdateAtEachStageOfSecondJoinKeepsQuorum(t *testing.T) {
	for passes := range 8 {
		t.Run(fmt.Sprint("after ", passes, " passes"), func(t *testing.T) {
			simulate(t, 1, func(t *testing.T, k *simulation) {
				k.input.size = 3
				k.runFor(time.Duration(passes) * idleInterval)
				k.changeSettings()
				k.runUntilDone()
				assert.False(t, k.fake.QuorumLost(), "the quorum was lost")
			})
		})
	}
}

// etcd applies the promotion of the second member after its request has failed.
func TestUpdateDuringDelayedPromotionKeepsQuorum(t *testing.T) {
	for late := 3 * time.Second; late < 30*time.Second; late += 4 * time.Second {
		t.Run(late.String(), func(t *testing.T) {
			simulate(t, 1, func(t *testing.T, k *simulation) {
				k.fake.FaultNext(clustertest.OpPromote, clustertest.Fault{Late: late, OnCall: k.changeSettings})
				k.input.size = 3
				k.runUntilDone()
				assert.False(t, k.fake.QuorumLost(), "the quorum was lost")
			})
		})
	}
}

// The template changes while the third member catches up. For ten minutes, no node fits a new pod.
func TestLearnerIsKeptIfPodsOfNewTemplateStartLate(t *testing.T) {
	simulate(t, 2, func(t *testing.T, k *simulation) {
		k.fake.Put(6000)
		k.fake.ReceiveRate(3, 100)
		k.input.size = 3
		k.runFor(20 * time.Second)
		require.True(t, k.slots[2].host.Running())
		require.Len(t, k.fake.LiveVoters(), 2)

		k.changeSettings()
		for i := range 3 {
			k.slots[i].cordoned = true
		}
		k.runFor(10 * time.Minute)
		for i := range 3 {
			k.slots[i].cordoned = false
		}
		k.runUntilDone()
		assert.Zero(t, k.fake.Count(clustertest.OpRemove), "removals")
	})
}

// The learner's pod has a fault that the next template corrects, such as a missing label that a NetworkPolicy needs.
func TestAdviceToDeleteOutdatedPodOfRunningLearnerFinishesJoin(t *testing.T) {
	simulate(t, 1, func(t *testing.T, k *simulation) {
		k.fake.OneWay(2, true)
		k.input.size = 3
		k.runFor(time.Minute)
		k.changeSettings()
		k.runFor(time.Minute)
		require.Regexp(t, "etcd-1 is a learner.*if the update is the remedy, delete the pod", k.status.message)

		k.slots[1].deletePod()
		k.runFor(shutdownTime + idleInterval)
		k.fake.OneWay(2, false)
		k.runUntilDone()
	})
}

// A faulty setting has reached all pods, so each etcd runs but rejects its peers.
func TestAdviceToDeleteOutdatedPodsRestoresQuorumAfterFaultySettingIsCorrected(t *testing.T) {
	simulate(t, 3, func(t *testing.T, k *simulation) {
		for i := range 3 {
			k.fake.CutPeer(cluster.ID(i + 1))
		}
		k.changeSettings()
		k.runFor(10 * time.Minute)

		for i, name := range []string{"etcd-0", "etcd-1"} {
			require.Equal(t, reasonUnavailable, k.status.reason, k.status.message)
			require.Contains(t, k.status.message, "if the update is the remedy, delete the pod "+name)
			s := k.slotOf(name)
			s.deletePod()
			for s.pod.DeletionTimestamp != nil {
				k.runFor(idleInterval)
			}
			k.fake.HealPeer(cluster.ID(i + 1)) // the new pod has the corrected setting
			k.runFor(30 * time.Second)
		}
		require.Equal(t, "true", k.status.ready, k.status.message)
		assert.Zero(t, k.fake.Count(clustertest.OpRemove), "removals")
	})
}
