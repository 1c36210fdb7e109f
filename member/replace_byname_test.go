package member_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/tests/wrap"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// spareHost is the host "new" beside three voters. Its State outlasts each call.
type spareHost struct {
	t        *testing.T
	fake     *clustertest.Cluster
	state    wrap.State
	warnings []string
}

func withSpareHost(t *testing.T, test func(*testing.T, *spareHost)) {
	synctest.Test(t, func(t *testing.T) { test(t, &spareHost{t: t, fake: clusterOf(3)}) })
}

func (h *spareHost) joiner(change ...func(*member.Config)) *learner.LearnerJoiner {
	own := []func(*member.Config){collectWarnings(&h.warnings), func(c *member.Config) { c.State = &h.state }}
	return joinerAt(h.t, h.fake, "new", newPeerURL, append(own, change...)...)
}

func (h *spareHost) replace(old string, change ...func(*member.Config)) error {
	return errorOf(h.joiner(change...).ReplaceByName(h.t.Context(), old, newPeerURL))
}

// replaceUntil cancels the call at the first event of this kind, and keeps the new member.
func (h *spareHost) replaceUntil(old string, kind member.Kind) {
	ctx, cancel := context.WithCancel(h.t.Context())
	defer cancel()
	_, err := h.joiner(func(c *member.Config) {
		c.OnFailure, c.Observe = member.Keep, func(e member.Event) {
			if e.Kind == kind {
				cancel()
			}
		}
	}).ReplaceByName(ctx, old, newPeerURL)
	require.ErrorIs(h.t, err, context.Canceled)
}

func (h *spareHost) requireVoters(want ...string) {
	h.t.Helper()
	var names []string
	for _, m := range h.fake.Members() {
		require.False(h.t, m.Learner, "%s", m)
		names = append(names, m.Name)
	}
	require.ElementsMatch(h.t, want, names)
}

const successorURL = "http://10.0.0.77:2380"

func TestReplaceByNameKilledAtAnyPointIsFinishedByRepetition(t *testing.T) {
	for name, prepare := range map[string]func(*clustertest.Cluster){
		"running voter": func(*clustertest.Cluster) {},
		"dead voter":    func(fake *clustertest.Cluster) { fake.Kill(3) },
	} {
		killAt := func(point string) (points []string) {
			withSpareHost(t, func(t *testing.T, h *spareHost) {
				prepare(h.fake)
				d := &crashPoint{at: point}
				d.run(t.Context(), func(ctx context.Context) {
					j, _ := d.joiner(h.fake, &h.state, newPeerURL)
					_, _ = j.ReplaceByName(ctx, "m3", newPeerURL)
				})
				points = d.seen
				require.NoError(t, h.replace("m3"), "%s, killed at %q", name, point)
				h.requireVoters("m1", "m2", "new")
				assert.False(t, pending(t, &h.state))
			})
			return points
		}
		points := killAt("")
		require.Contains(t, points, "remove 1 after")
		for _, point := range points {
			if !strings.HasPrefix(point, "list") { // a read leaves the same state as the point before it
				killAt(point)
			}
		}
	}
}

func TestReplaceByNameRefusesNameThatCouldLeadToWrongMember(t *testing.T) {
	for name, tc := range map[string]struct {
		prepare   func(*clustertest.Cluster)
		old, want string
	}{
		"empty":          {func(*clustertest.Cluster) {}, "", "must not be empty"},
		"ambiguous":      {func(c *clustertest.Cluster) { c.SetName(2, "m3") }, "m3", "matches several members"},
		"own name":       {func(c *clustertest.Cluster) { c.SetName(3, "new") }, "new", "call Replace with the ID 3"},
		"own name, gone": {func(*clustertest.Cluster) {}, "new", "name or URL of the new member"},
		"own URL, gone":  {func(*clustertest.Cluster) {}, newPeerURL, "name or URL of the new member"},
		"URL of a member with the own name": {
			func(c *clustertest.Cluster) { c.SetName(3, "new") }, peerURL(3), "name or URL of the new member"},
		"name of a member with the own URL": {
			func(c *clustertest.Cluster) { c.AddRaw(cluster.Member{Name: "m4", PeerURLs: []string{newPeerURL}}) }, "m4", "name or URL of the new member"},
		"learner": {
			func(c *clustertest.Cluster) {
				c.AddRaw(cluster.Member{Learner: true, PeerURLs: []string{successorURL}})
			}, successorURL, "only a voter"},
	} {
		t.Run(name, func(t *testing.T) {
			withSpareHost(t, func(t *testing.T, h *spareHost) {
				tc.prepare(h.fake)
				err := h.replace(tc.old)
				assert.ErrorAs(t, err, new(*member.InputError))
				assert.ErrorContains(t, err, tc.want)
				assert.Empty(t, h.fake.Writes())
				assert.False(t, pending(t, &h.state))
			})
		})
	}
}

type unreadableState struct{ member.State }

func (unreadableState) Load(context.Context) (member.Intent, error) {
	return member.Intent{}, assert.AnError
}

func TestReplaceByNameRefusesWithoutReadableState(t *testing.T) {
	withSpareHost(t, func(t *testing.T, h *spareHost) {
		assert.ErrorContains(t, h.replace("m3", func(c *member.Config) { c.State = nil }), "Config.State")
		assert.ErrorIs(t, h.replace("m3", func(c *member.Config) { c.State = unreadableState{c.State} }), assert.AnError)
		assert.Empty(t, h.fake.Writes())
	})
}

func TestReplaceByNameUsesRecordOfListedVoterOnlyForItsName(t *testing.T) {
	for _, kind := range []member.Kind{member.Promoting, member.GotVote} {
		withSpareHost(t, func(t *testing.T, h *spareHost) {
			h.replaceUntil("m3", kind)
			require.ErrorIs(t, h.replace("m-2"), member.ErrNoMember, "mistyped")
			require.NoError(t, h.replace("m2"), "corrected")
			h.requireVoters("m1", "m3", "new")
		})
	}
}

func TestRepeatedReplaceByNamePrefersRecordedVoterToLaterOneWithItsName(t *testing.T) {
	withSpareHost(t, func(t *testing.T, h *spareHost) {
		h.replaceUntil("m3", member.Promoting)
		h.fake.SetName(2, "m3")
		require.NoError(t, h.replace("m3"))
		assert.True(t, isListed(h.fake, 2))
		assert.False(t, isListed(h.fake, 3))
	})
}

// The first call fails, and another host then replaces m3 under the same name.
func TestReplaceByNameRepeatedAfterFailureKeepsSuccessor(t *testing.T) {
	for name, fault := range map[string]func(*member.Config){
		"before any change": func(c *member.Config) {
			c.MayAdd = func(context.Context, cluster.Member) error { return assert.AnError }
		},
		"after an undo": failingStart,
	} {
		t.Run(name, func(t *testing.T) {
			withSpareHost(t, func(t *testing.T, h *spareHost) {
				require.ErrorIs(t, h.replace("m3", fault), assert.AnError)
				successor, err := joinerAt(t, h.fake, "m3", successorURL).Replace(t.Context(), 3, successorURL)
				require.NoError(t, err)

				err = h.replace("m3")
				assert.ErrorContains(t, err, "differs from the unfinished replacement of member 3")
				assert.Contains(t, hintOf(t, err), "call Abort")
				require.True(t, isListed(h.fake, successor.Member.ID))
				h.requireVoters("m1", "m2", "m3")

				require.NoError(t, h.joiner().Abort(t.Context(), newPeerURL))
				require.NoError(t, h.replace("m3"))
				h.requireVoters("m1", "m2", "new")
			})
		})
	}
}

func TestReplaceByNameRepeatedAfterRemovalKeepsSuccessor(t *testing.T) {
	withSpareHost(t, func(t *testing.T, h *spareHost) {
		h.fake.Kill(3)
		h.replaceUntil("m3", member.Promoting)
		h.fake.SetName(2, "m3")
		require.NoError(t, h.replace("m3"))
		h.requireVoters("m1", "m3", "new")
		assert.Contains(t, strings.Join(h.warnings, "\n"), "is kept, because an earlier call has begun to replace member 3")
	})
}

func (h *spareHost) join(change ...func(*member.Config)) error {
	h.warnings = nil
	return errorOf(h.joiner(change...).Join(h.t.Context(), newPeerURL))
}

func TestJoinAtBootLeavesInterruptedReplacementToItsRepetition(t *testing.T) {
	for name, repeat := range map[string]func(*spareHost) error{
		"ReplaceByName": func(h *spareHost) error { return h.replace("m3") },
		"Replace":       func(h *spareHost) error { return errorOf(h.joiner().Replace(h.t.Context(), 3, newPeerURL)) },
	} {
		for _, kind := range []member.Kind{member.Adding, member.Starting, member.Promoting, member.GotVote} {
			t.Run(name+"/"+string(kind), func(t *testing.T) {
				withSpareHost(t, func(t *testing.T, h *spareHost) {
					h.replaceUntil("m3", kind)
					for range 2 {
						require.NoError(t, h.join())
						h.requireVoters("m1", "m2", "m3", "new")
						assert.Regexp(t, "replacement of voter 3 .* is unfinished.*repeat the call", strings.Join(h.warnings, "\n"))
					}
					require.NoError(t, repeat(h))
					h.requireVoters("m1", "m2", "new")
					assert.False(t, pending(t, &h.state))
				})
			})
		}
	}
}

func TestReplaceByNameRepeatedAfterJoinAtBootKeepsSuccessor(t *testing.T) {
	withSpareHost(t, func(t *testing.T, h *spareHost) {
		h.replaceUntil("m3", member.Promoting)
		require.NoError(t, h.join())
		require.NoError(t, errorOf(joinerAt(t, h.fake, "m3", successorURL).Replace(t.Context(), 3, successorURL)))
		require.NoError(t, h.replace("m3"))
		h.requireVoters("m1", "m2", "m3", "new")
	})
}

func TestReplaceByNameRepeatedAfterUndoneJoinKeepsSuccessor(t *testing.T) {
	withSpareHost(t, func(t *testing.T, h *spareHost) {
		h.replaceUntil("m3", member.Adding)
		require.ErrorIs(t, h.join(failingStart), assert.AnError)
		require.NoError(t, errorOf(joinerAt(t, h.fake, "m3", successorURL).Replace(t.Context(), 3, successorURL)))
		require.ErrorContains(t, h.replace("m3"), "differs from the unfinished replacement of member 3")
		h.requireVoters("m1", "m2", "m3")
	})
}

func TestJoinAtBootClearsRecordOfReplacementOnceOldVoterIsRemoved(t *testing.T) {
	withSpareHost(t, func(t *testing.T, h *spareHost) {
		h.replaceUntil("m3", member.Promoting)
		require.NoError(t, h.join())
		require.NoError(t, member.Remove(t.Context(), h.fake, 3, member.Config{}))
		require.NoError(t, h.join())
		assert.NotContains(t, strings.Join(h.warnings, "\n"), "unfinished")
		assert.False(t, pending(t, &h.state))
	})
}

// The record comes from a call on the wrong host, so its repetition would only remove a voter.
func TestJoinOfEstablishedVoterClearsRecordOfReplacementThatHasNotAddedIt(t *testing.T) {
	withSpareHost(t, func(t *testing.T, h *spareHost) {
		require.NoError(t, h.join())
		saved := member.Intent{Do: member.DoRemove, Name: "new", PeerURLs: []string{successorURL}, ClusterID: clustertest.ClusterID, Removing: 3}
		require.NoError(t, h.state.Save(t.Context(), saved))
		require.NoError(t, h.join())
		assert.False(t, pending(t, &h.state))
	})
}

func TestReplaceByNameRepeatedAfterSuccessRemovesNoMember(t *testing.T) {
	withSpareHost(t, func(t *testing.T, h *spareHost) {
		first, err := h.joiner().ReplaceByName(t.Context(), "m3", newPeerURL)
		require.NoError(t, err)
		assert.EqualValues(t, 3, first.Old.ID)

		again, err := h.joiner().ReplaceByName(t.Context(), "m3", newPeerURL)
		require.NoError(t, err)
		assert.False(t, again.Changed)
		assert.Zero(t, again.Old)
		assert.Contains(t, strings.Join(h.warnings, "\n"), "no member is replaced")

		require.NoError(t, errorOf(joinerAt(t, h.fake, "m3", successorURL).Join(t.Context(), successorURL)))
		require.ErrorIs(t, h.replace("m3"), member.ErrVoter)
		h.requireVoters("m1", "m2", "m3", "new")
	})
}

func TestReplaceByNameWaitsForQuorumBeforeItChoosesMember(t *testing.T) {
	withSpareHost(t, func(t *testing.T, h *spareHost) {
		h.fake.Kill(1)
		h.fake.Kill(2)
		time.Sleep(10 * time.Second)
		require.ErrorIs(t, h.replace("m3"), cluster.ErrNoQuorum)
		assert.False(t, pending(t, &h.state))

		h.fake.Kill(3)
		time.AfterFunc(20*time.Second, func() {
			for id := range cluster.ID(3) {
				h.fake.Restart(id + 1)
			}
		})
		require.NoError(t, h.replace("m3"))
		h.requireVoters("m1", "m2", "new")
	})
}

func TestRefusedReplaceByNameKeepsRecordOfAnotherCluster(t *testing.T) {
	withSpareHost(t, func(t *testing.T, h *spareHost) {
		saved := member.Intent{Do: member.DoRemove, Name: "new", PeerURLs: []string{newPeerURL}, ClusterID: clustertest.ClusterID + 1, Removing: 0x77}
		require.NoError(t, h.state.Save(t.Context(), saved))
		refuse := func(c *member.Config) {
			c.MayAdd = func(context.Context, cluster.Member) error { return assert.AnError }
		}
		require.ErrorIs(t, h.replace("m3", refuse), assert.AnError)
		now, err := h.state.Load(t.Context())
		require.NoError(t, err)
		assert.Equal(t, saved, now)
	})
}

func TestRepeatedReplaceByNameStartsOwnVoterThatQuorumNeeds(t *testing.T) {
	withSpareHost(t, func(t *testing.T, h *spareHost) {
		h.replaceUntil("m3", member.Removing)
		for id := range cluster.ID(4) {
			h.fake.Kill(id + 1)
		}
		time.Sleep(time.Minute)
		h.fake.Restart(1)
		h.fake.Restart(2)

		require.NoError(t, h.replace("m3"))
		h.requireVoters("m1", "m2", "new")
		assert.NotContains(t, strings.Join(h.warnings, "\n"), "unfinished")
	})
}

func TestReplaceByNameInClusterThatIsDownReportsExitOfOwnServer(t *testing.T) {
	withSpareHost(t, func(t *testing.T, h *spareHost) {
		h.replaceUntil("m3", member.Removing)
		for id := range cluster.ID(4) {
			h.fake.Kill(id + 1)
		}
		var exit *cluster.ExitError
		err := h.replace("m3", func(c *member.Config) {
			c.Start = func(context.Context, member.StartSpec) error {
				exit = &cluster.ExitError{Code: 1, Ended: time.Now()}
				return nil
			}
			c.Exited = func(context.Context) *cluster.ExitError { return exit }
		})
		assert.ErrorAs(t, err, new(*cluster.ExitError))
	})
}

// The first call has failed before any change, so the operator has dealt with the old member.
func TestRepeatedReplaceByNameWarnsOfFourthVoterOnlyIfOtherHostHasReplacedOldMember(t *testing.T) {
	for _, replaced := range []bool{true, false} {
		withSpareHost(t, func(t *testing.T, h *spareHost) {
			refuse := func(context.Context, cluster.Member) error { return assert.AnError }
			require.ErrorIs(t, h.replace("m3", func(c *member.Config) { c.MayAdd = refuse }), assert.AnError)
			if replaced {
				require.NoError(t, errorOf(joinerAt(t, h.fake, "other", successorURL).Replace(t.Context(), 3, successorURL)))
			} else {
				require.NoError(t, member.Remove(t.Context(), h.fake, 3, member.Config{}))
			}
			require.NoError(t, h.replace("m3"))
			assert.Equal(t, replaced, strings.Contains(strings.Join(h.warnings, "\n"), "a cluster of 4 voters"), h.warnings)
		})
	}
}
