package recovery_test

import (
	"context"
	"errors"
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/member"
)

func rejoinIfWiped(c *member.Config) { c.RejoinIfWiped = true }

// withoutState leaves the record beside the host's file as the only evidence of an earlier call.
func withoutState(c *member.Config) { c.State = nil }

func TestRemovedHostStaysOutAtBootAlsoWithoutItsData(t *testing.T) {
	level.Need(t, level.Large)
	onEachRelease(t, "removed", func(t *testing.T, release string) {
		s := newSite(t, release, "", 2)
		kept, removed := s.hosts[0], s.hosts[1]
		id := removed.data().MemberID
		require.NoError(t, member.Remove(kit.Within(t, waitTimeout), kept.clientOf(s.hosts[:1]), id, member.Config{}))
		removed.stop()

		require.ErrorIs(t, removed.join(rejoinIfWiped), member.ErrRemoved)
		require.Equal(t, id, removed.data().MemberID)
		require.NoError(t, os.RemoveAll(removed.dir))
		require.ErrorIs(t, removed.join(rejoinIfWiped), member.ErrRemoved)

		require.NoError(t, removed.join(rejoin))
		s.requireHealthy()
	})
}

func TestWipedHostReturnsAtBootAfterItsRejoinWasKilled(t *testing.T) {
	level.Need(t, level.Large)
	onEachRelease(t, "wiped", func(t *testing.T, release string) {
		s := newSite(t, release, "", 3)
		h := s.hosts[2]
		h.stop()
		require.NoError(t, os.RemoveAll(h.dir))
		killAfterRemoval := func(c *member.Config) {
			c.Observe = func(e member.Event) {
				if e.Kind == member.Removed {
					panic("killed")
				}
			}
		}
		require.PanicsWithValue(t, "killed", func() { t.Log(h.join(rejoinIfWiped, withoutState, killAfterRemoval)) })

		require.NoError(t, h.join(rejoinIfWiped, withoutState))
		s.requireHealthy()
	})
}

func TestNewHostJoinsAtBootAfterItsSealedLearnerWasUndone(t *testing.T) {
	level.Need(t, level.Large)
	onEachRelease(t, "undone", func(t *testing.T, release string) {
		s := newSite(t, release, "", 1)
		h, notNow := s.addHost(), errors.New("not now")
		require.ErrorIs(t, h.join(rejoinIfWiped, func(c *member.Config) {
			c.OnFailure = member.Undo
			c.MayPromote = func(context.Context, cluster.Member) error { return notNow }
		}), notNow)

		require.NoError(t, h.join(rejoinIfWiped))
		s.requireHealthy()
	})
}

// The voters have a larger quota than the default, and report it only in their metrics before etcd 3.6.
func TestMemberWithDefaultQuotaJoinsWithWarning(t *testing.T) {
	level.Need(t, level.Large)
	onEachRelease(t, "", func(t *testing.T, release string) {
		s := &site{t: t, release: release, ports: etcdtest.Start(t, 0)}
		first, second, third := s.addHost(), s.addHost(), s.addHost()
		first.settings = map[string]string{"quota-backend-bytes": "8589934592"}
		second.settings = first.settings
		require.NoError(t, first.found(nil))
		require.NoError(t, second.join())
		var warnings kit.Warnings
		require.NoError(t, third.join(func(c *member.Config) { c.Observe = warnings.Observe }))
		assert.Contains(t, warnings.String(), "set quota-backend-bytes to 8589934592")
	})
}
