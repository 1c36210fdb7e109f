package recovery_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// readyMadeJoiner returns a joiner with this host's ready-made config, which includes the default State.
func (h *host) readyMadeJoiner(options ...func(*member.Config)) *learner.LearnerJoiner {
	config := h.config(h.spec())
	config.Observe, config.ReadWithin = kit.LogEvents(h.t), 5*time.Second
	for _, option := range options {
		option(&config)
	}
	j, err := learner.NewJoiner(h.client(), h.name, config)
	require.NoError(h.t, err)
	return j
}

func TestReplaceByNameWithDefaultStateRemovesOnlyIntendedVoter(t *testing.T) {
	level.Need(t, level.Large)
	t.Parallel()
	s := newSite(t, toolsRelease, "", 2)
	kept, old := s.hosts[0], s.hosts[1]
	first, second := s.addHost(), s.addHost()
	replace := func(h *host, name string, options ...func(*member.Config)) error {
		_, err := h.readyMadeJoiner(options...).ReplaceByName(kit.Within(t, waitTimeout), name, h.address.PeerURL)
		return err
	}
	refuse := func(context.Context, cluster.Member) error { return assert.AnError }

	t.Log("the first host fails before any change, and the second one before the removal")
	require.ErrorIs(t, replace(first, old.name, func(c *member.Config) { c.MayAdd = refuse }), assert.AnError)
	require.ErrorIs(t, replace(second, old.name, func(c *member.Config) { c.MayRemove = refuse }), assert.AnError)
	require.ErrorIs(t, replace(second, "mistyped"), member.ErrNoMember)
	require.NoError(t, replace(second, old.name))

	t.Log("a successor takes the old name")
	old.stop()
	require.NoError(t, old.join(rejoin))
	require.ErrorContains(t, replace(first, old.name), "call Abort to clear the saved state in ")
	require.ErrorIs(t, replace(second, old.name), member.ErrVoter)
	require.ErrorIs(t, first.readyMadeJoiner().Leave(kit.Within(t, waitTimeout)), member.ErrNoMember)
	s.hosts = []*host{kept, old, second}
	s.requireHealthy()

	t.Log("the successor leaves")
	for range 2 {
		require.NoError(t, old.readyMadeJoiner().Leave(kit.Within(t, waitTimeout)))
	}
	s.hosts = []*host{kept, second}
	s.requireHealthy()
}

// The old voter remains down after the power cut, so the quorum needs the new one.
func TestRepeatedReplaceByNameStartsOwnVoterAfterPowerCut(t *testing.T) {
	level.Need(t, level.Large)
	t.Parallel()
	s := newSite(t, toolsRelease, "", 2)
	kept, old, spare := s.hosts[0], s.hosts[1], s.addHost()
	replace := func(options ...func(*member.Config)) error {
		_, err := spare.readyMadeJoiner(options...).ReplaceByName(kit.Within(t, waitTimeout), old.name, spare.address.PeerURL)
		return err
	}
	refuse := func(context.Context, cluster.Member) error { return assert.AnError }
	require.ErrorIs(t, replace(func(c *member.Config) { c.MayRemove = refuse }), assert.AnError)
	s.write(1, s.hosts...)

	inParallel(s.hosts, (*host).stop)
	require.NoError(t, kept.process.Start(t.Context(), "--config-file="+kept.file))
	require.NoError(t, replace())
	s.hosts = []*host{kept, spare}
	s.requireHealthy()
}
