package model

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/member"
)

func peerCAHint(voter cluster.ID) string {
	return fmt.Sprintf("check that voter %s and the new server trust each other's peer CA", voter)
}

// earlyWarnings collects the warnings before the first change of the member list.
type earlyWarnings struct {
	text    string
	changed bool
}

func (w *earlyWarnings) observe(e member.Event) {
	w.changed = w.changed || e.Kind == member.Added || e.Kind == member.Removed
	if e.Kind == member.Warned && !w.changed {
		w.text += e.Text + "\n"
	}
}

// The new server has another certificate than the caller, and all voters accept it.
func TestJoinWarnsAndSucceedsIfLeaderRejectsOnlyCallersCertificate(t *testing.T) {
	forEntryPoints(t, joiningEntryPoints(), func(t *testing.T, call entryPoint) {
		c := &rejectedClient{Cluster: threeVoters(), by: []cluster.ID{1}, err: errUnknownCA}
		var warnings earlyWarnings
		p := newProgram(t, c, member.Config{Start: c.Start, Observe: warnings.observe})
		plan, err := p.joiner.Plan(t.Context(), newURL)
		require.NoError(t, err)
		assert.Contains(t, strings.Join(plan.Warnings, "\n"), peerCAHint(1))

		require.NoError(t, call(within(t, 5*time.Minute), p))
		assert.Contains(t, warnings.text, peerCAHint(1))
	})
}

func TestStalledJoinNamesPeerCAOnlyIfLeaderRejectsThisHost(t *testing.T) {
	level.Need(t, level.Medium)
	for name, rejecting := range map[string][]cluster.ID{"leader rejects": {1}, "all accept": nil} {
		t.Run(name, func(t *testing.T) {
			calls := map[string]entryPoint{"Join": entryPoints["Join"], "Replace": entryPoints["Replace"], "Step": entryPoints["Step"]}
			forEntryPoints(t, calls, func(t *testing.T, call entryPoint) {
				c := &rejectedClient{Cluster: threeVoters(), by: rejecting, err: errUnknownCA}
				neverJoins := func(context.Context, member.StartSpec) error { return nil }
				err := call(within(t, time.Hour), newProgram(t, c, member.Config{Start: neverJoins, StallTimeout: 20 * time.Second}))
				var failure *member.JoinError
				require.ErrorAs(t, err, &failure)
				assert.Equal(t, rejecting != nil, strings.Contains(failure.Hint, peerCAHint(1)), err)
			})
		})
	}
}

func TestReplaceWarnsBeforeRemovalOnlyIfRemainingVoterRejectsThisHost(t *testing.T) {
	level.Need(t, level.Medium)
	for _, rejecting := range []cluster.ID{1, 2, oldID} {
		forRemovalsFirst(t, fmt.Sprint("voter ", rejecting), func(t *testing.T, c *rejectedClient, peerURL string) {
			c.by = []cluster.ID{rejecting}
			var warnings earlyWarnings
			joiner := successorOfOld(t, c, peerURL, warnings.observe)
			plan, err := joiner.PlanReplace(t.Context(), oldID, peerURL)
			require.NoError(t, err)
			_, err = joiner.Replace(within(t, 5*time.Minute), oldID, peerURL)
			require.NoError(t, err)
			for _, text := range []string{strings.Join(plan.Warnings, "\n"), warnings.text} {
				assert.Equal(t, rejecting != oldID, strings.Contains(text, peerCAHint(rejecting)), text)
			}
		})
	}
}
