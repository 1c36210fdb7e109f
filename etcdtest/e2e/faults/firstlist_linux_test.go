package faults_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// A new server reads the member list from the peer URL that sorts first. TestCallsWorkBesideHungLeaderInEachSetup
// has the join beside a hung leader whose peer URL sorts last.

// hangFirstOfFive returns five voters whose leader has the first peer URL and a hung log.
func hangFirstOfFive(t *testing.T) *brokenSite {
	level.Need(t, level.Large)
	t.Parallel()
	b := newSite(t, 5)
	b.moveLeaderTo(slices.MinFunc(b.Servers(), byPeerURL))
	b.breakVoter(logHangs, asLeader)
	b.access.Endpoints = []string{b.healthy[0].ClientURL, b.healthy[1].ClientURL}
	return b
}

func byPeerURL(x, y *etcdtest.Server) int { return strings.Compare(x.PeerURL, y.PeerURL) }

func (b *brokenSite) moveLeaderTo(s *etcdtest.Server) {
	_, err := member.MoveLeader(kit.Within(b.t, time.Minute), b.dial(), b.ids[s], member.Config{})
	require.NoError(b.t, err)
}

// removeFirstAsAdvised requires that the hint of err advises the removal of the broken voter, and removes it.
func (b *brokenSite) removeFirstAsAdvised(err error) {
	var failed *member.JoinError
	require.ErrorAs(b.t, err, &failed)
	require.Regexp(b.t, b.ids[b.broken].String()+".*call Remove", failed.Hint)
	require.NoError(b.t, b.remove(b.broken, time.Minute))
}

func TestJoinSucceedsAfterAdvisedRemovalOfHungLeaderThatSortsFirst(t *testing.T) {
	b := hangFirstOfFive(t)
	join := func() error {
		_, err := b.joiner(b.added, 0).Join(kit.Within(t, 2*time.Minute), b.added.PeerURL)
		return err
	}
	err := join()
	require.ErrorContains(t, err, "member count is unequal")
	b.removeFirstAsAdvised(err)
	require.NoError(t, join())
	b.requireRemoved(5)
	b.checkWritesAndEnd()
}

// The outdated list has as many members as the current one, so etcd exits with another message.
func TestReplaceWarnsBeforeItRemovesHealthyVoterBesideHungLeaderThatSortsFirst(t *testing.T) {
	b := hangFirstOfFive(t)
	old, warnings := b.healthy[3], new(kit.Warnings)
	config := kit.Config(t, b.added)
	kit.OnDisk(b.added)(&config)
	config.Observe = warnings.Observe
	config.Start = func(_ context.Context, spec member.StartSpec) error {
		return b.added.StartArgs(spec.InitialCluster, "--name="+spec.Name)
	}
	joiner, err := learner.NewJoiner(b.dial(), old.Name, config) // the shared name puts the removal first
	require.NoError(t, err)
	replace := func() error {
		_, err := joiner.Replace(kit.Within(t, 2*time.Minute), b.ids[old], b.added.PeerURL)
		return err
	}
	err = replace()
	require.ErrorContains(t, err, "a voter is missing")
	assert.Regexp(t, b.ids[b.broken].String()+".*sorts first", warnings.String())
	b.removeFirstAsAdvised(err)
	require.NoError(t, replace())
}
