package recovery_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestEtcdExitsSoonAfterItsDataIsDeleted(t *testing.T) {
	t.Parallel()
	onEachRelease(t, "one voter", func(t *testing.T, release string) {
		h := newSite(t, release, "", 1).hosts[0]
		require.NoError(t, os.RemoveAll(filepath.Join(h.dir, "member")))
		require.Eventually(t, func() bool { return !h.process.Running() }, 90*time.Second, 100*time.Millisecond)
		log, err := os.ReadFile(h.process.Log)
		require.NoError(t, err)
		require.Contains(t, string(log), "failed to purge")
	})
}

// The quorum needs both voters, so the server must keep running until its member is removed.
func TestReplaceRecoversOneOfTwoVotersIfItsDataWasDeletedWhileItRuns(t *testing.T) {
	t.Parallel()
	onEachRelease(t, "two voters", func(t *testing.T, release string) {
		s := newSite(t, release, "", 2)
		h := s.hosts[1]
		old := h.data().MemberID
		require.NoError(t, os.RemoveAll(filepath.Join(h.dir, "member")))
		err := h.join(rejoin)
		require.ErrorIs(t, err, member.ErrVoter)
		require.ErrorContains(t, err, "call Replace with its ID and Config.Rejoin")

		config := h.config(h.spec())
		config.Observe, config.Rejoin = kit.LogEvents(t), true
		j, err := learner.NewJoiner(h.client(), h.name, config)
		require.NoError(t, err)
		_, err = j.Replace(kit.Within(t, waitTimeout), old, h.address.PeerURL)
		require.NoError(t, err)
		require.NotEqual(t, old, h.data().MemberID)
		s.requireHealthy()
	})
}
