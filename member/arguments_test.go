package member_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/member"
)

// fileOf is a host's file that starts one member.
type fileOf struct {
	hostfile.File
	url string
	id  cluster.ID
}

func (f fileOf) Check(context.Context, cluster.Member) error                 { return nil }
func (f fileOf) Seal(context.Context, cluster.Member, hostfile.Server) error { return nil }
func (f fileOf) InTurn(_ context.Context, do func() error) error             { return do() }
func (f fileOf) Audit() error                                                { return nil }
func (f fileOf) DefaultMetricsURL([]string) string                           { return "" }
func (f fileOf) Restarting() bool                                            { return false }
func (f fileOf) Starts(urls []string) bool                                   { return slices.Contains(urls, f.url) }
func (f fileOf) WrittenFor() cluster.ID                                      { return f.id }

// removalsOfHostsMember remove voter 2 as the member of the host that config describes.
var removalsOfHostsMember = map[string]func(*testing.T, *clustertest.Cluster, member.Config) error{
	"Leave": func(t *testing.T, fake *clustertest.Cluster, config member.Config) error {
		return member.Leave(t.Context(), fake, 2, config)
	},
	"Abort": func(t *testing.T, fake *clustertest.Cluster, config member.Config) error {
		return joinerAt(t, fake, "m2", peerURL(2), func(c *member.Config) { *c, c.AlsoVoter = config, true }).Abort(t.Context(), peerURL(2))
	},
	"Replace": func(t *testing.T, fake *clustertest.Cluster, config member.Config) error {
		_, err := joinerAt(t, fake, "m2", peerURL(2), func(c *member.Config) { *c = config }).Replace(t.Context(), 2, peerURL(2))
		return err
	},
}

func TestRemovalOfHostsMemberIsRefusedOnlyIfHostRunsAnotherOne(t *testing.T) {
	for name, tc := range map[string]struct {
		dataOf        string // the host that provides Config.DataDir; "" for none
		file          hostfile.File
		down          bool
		refused, warn bool
	}{
		"own data":                      {dataOf: peerURL(2)},
		"own data and an obsolete file": {dataOf: peerURL(2), file: fileOf{url: peerURL(3), id: 3}},
		"own file":                      {file: fileOf{url: peerURL(2)}},
		"data of another voter":         {dataOf: peerURL(3), refused: true},
		"file of another voter":         {dataOf: newPeerURL, file: fileOf{url: peerURL(3)}, refused: true},
		"file with another voter's ID":  {file: fileOf{url: newPeerURL, id: 3}, refused: true},
		"named member is down":          {dataOf: newPeerURL, file: fileOf{url: peerURL(3)}, down: true},
		"empty directory":               {dataOf: newPeerURL, warn: true},
		"no evidence":                   {warn: true},
	} {
		for verb, remove := range removalsOfHostsMember {
			t.Run(name+"/"+verb, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					fake, warned := clusterOf(3), false
					config := member.Config{HostFile: tc.file, Rejoin: true,
						MayRemove: func(context.Context, cluster.Member) error { return assert.AnError },
						Observe: func(e member.Event) {
							warned = warned || strings.Contains(e.Text, "check that this is the member's host")
						}}
					if tc.dataOf != "" {
						config.DataDir = fake.Host(tc.dataOf)
					}
					if tc.down {
						fake.Kill(2)
					}
					if err := remove(t, fake, config); tc.refused {
						require.Error(t, err)
						assert.NotErrorIs(t, err, assert.AnError, "the refusal must precede MayRemove")
					} else {
						assert.ErrorIs(t, err, assert.AnError)
					}
					assert.Equal(t, tc.warn, warned)
					assert.Empty(t, fake.Writes())
				})
			})
		}
	}
}

func TestPlanReplaceRefusesIfHostsFileStartsAnotherMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := joinerAt(t, clusterOf(3), "m2", newPeerURL, func(c *member.Config) { c.HostFile = fileOf{url: peerURL(3)} })
		plan, err := j.PlanReplace(t.Context(), 2, peerURL(2))
		require.NoError(t, err)
		assert.Equal(t, member.DoRefuse, plan.Do)
		assert.ErrorIs(t, plan.Why, member.ErrOtherName)
	})
}

func failingStart(c *member.Config) {
	c.Start = func(context.Context, member.StartSpec) error { return assert.AnError }
}

func TestReplaceKeepsRecordOfRemovedVoterUntilItHasASuccessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake, state := clusterOf(5), new(member.MemoryState)
		joiner := func(change ...func(*member.Config)) *member.Engine {
			return joinerAt(t, fake, "m5", newPeerURL, append(change, func(c *member.Config) { c.State = state })...).Engine
		}
		for range 2 {
			_, err := joiner(failingStart).Replace(t.Context(), 5, newPeerURL)
			require.ErrorIs(t, err, assert.AnError)
			assert.Regexp(t, `a voter is missing\. Next: .*; the same call then restores the voter, if its endpoints include a running voter$`, err.Error())
		}
		_, err := joiner(failingStart).Join(t.Context(), newPeerURL)
		require.ErrorIs(t, err, assert.AnError)
		_, err = joiner(failingStart, func(c *member.Config) { c.OnFailure = member.Keep }).Replace(t.Context(), 5, newPeerURL)
		require.ErrorIs(t, err, assert.AnError)
		for range 2 { // the first refusal also undoes the learner
			_, err = joiner().Replace(t.Context(), 4, newPeerURL)
			assert.ErrorContains(t, err, "differs from the unfinished replacement of member 5")
			assert.Len(t, fake.LiveVoters(), 4)
		}
		_, err = joiner().Replace(t.Context(), 5, newPeerURL)
		require.NoError(t, err)
		assert.Len(t, fake.LiveVoters(), 5)
		assert.False(t, pending(t, state))
	})
}

func TestContinuedReplaceAcceptsAnotherOldIDOnlyIfBothAreListedOrAbsent(t *testing.T) {
	const absent, otherAbsent = 0x77, 0x88
	for name, tc := range map[string]struct {
		saved  member.Intent
		old    cluster.ID
		voters int // after the call; 0 if it is refused
	}{
		"both are listed":          {member.Intent{Removing: 3}, 2, 3},
		"both are absent":          {member.Intent{Removing: absent}, otherAbsent, 4},
		"saved member is absent":   {member.Intent{Removing: absent}, 2, 0},
		"named member is absent":   {member.Intent{Removing: 3}, absent, 0},
		"state is that of an undo": {member.Intent{Removing: absent, MemberID: absent, Added: true}, 2, 3},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fake, state, n := clusterOf(3), new(member.MemoryState), tc.saved
				n.Do, n.Name, n.PeerURLs, n.ClusterID = member.DoRemove, "new", []string{newPeerURL}, clustertest.ClusterID
				require.NoError(t, state.Save(t.Context(), n))
				r, err := joinerAt(t, fake, "new", newPeerURL, func(c *member.Config) { c.State = state }).Replace(t.Context(), tc.old, newPeerURL)
				assert.Equal(t, tc.voters, r.Voters, err)
				if tc.voters == 0 {
					assert.ErrorAs(t, err, new(*member.InputError))
					assert.Empty(t, fake.Writes())
				}
			})
		})
	}
}

func TestReplaceReportsNoMissingVoterIfOldMemberIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		state := new(member.MemoryState)
		_, err := joinerAt(t, clusterOf(3), "new", newPeerURL, failingStart, func(c *member.Config) { c.State = state }).Replace(t.Context(), 3, newPeerURL)
		require.ErrorIs(t, err, assert.AnError)
		assert.NotContains(t, err.Error(), "missing")
		assert.False(t, pending(t, state))
	})
}

func TestReplaceWarnsBeforeRemovalIfNewMemberWasAlreadyAVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const warning = "is already a voter, so this only removes voter 2"
		var events strings.Builder
		j := joinerAt(t, clusterOf(4), "m4", peerURL(4), func(c *member.Config) {
			c.Observe = func(e member.Event) { events.WriteString(string(e.Kind) + ": " + e.Text + "\n") }
		})
		plan, err := j.PlanReplace(t.Context(), 2, peerURL(4))
		require.NoError(t, err)
		assert.Contains(t, plan.String(), warning)
		_, err = j.Replace(t.Context(), 2, peerURL(4))
		require.NoError(t, err)
		assert.Regexp(t, "(?s)"+warning+".*removing: ", events.String())
	})
}

type unwritableState struct{ member.MemoryState }

func (*unwritableState) Save(context.Context, member.Intent) error { return assert.AnError }

func TestRefusedReplacementOfLeaderKeepsItsLeadership(t *testing.T) {
	refuse := func(context.Context, cluster.Member) error { return assert.AnError }
	for name, change := range map[string]func(*member.Config){
		"MayRemove": func(c *member.Config) { c.MayRemove = refuse },
		"MayAdd":    func(c *member.Config) { c.MayAdd = refuse },
		"State":     func(c *member.Config) { c.State = new(unwritableState) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fake := clusterOf(3)
				_, err := joinerAt(t, fake, "m1", newPeerURL, change).Replace(t.Context(), 1, newPeerURL)
				require.ErrorIs(t, err, assert.AnError)
				assert.Empty(t, fake.Writes())
			})
		})
	}
}

func TestMayRemoveIsCalledOnceBeforeLeadersTransfer(t *testing.T) {
	for name, voters := range map[string]int{"m1": 3, "new": 4} { // under a new name, the add comes first
		synctest.Test(t, func(t *testing.T) {
			fake, calls := clusterOf(3), 0
			_, err := joinerAt(t, fake, name, newPeerURL, func(c *member.Config) {
				c.MayRemove = func(_ context.Context, m cluster.Member) error {
					calls++
					assert.Equal(t, m.ID, fake.Leader())
					assert.Len(t, fake.LiveVoters(), voters)
					return nil
				}
			}).Replace(t.Context(), 1, newPeerURL)
			require.NoError(t, err)
			assert.Equal(t, 1, calls)
		})
	}
}

func TestReplaceKeepsAddressOfStoppedThirdVoterIfHostHasItsData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clusterOf(5)
		fake.Kill(2)
		_, err := joinerAt(t, fake, "new", peerURL(2), func(c *member.Config) { c.UpdateAddress = true }).Replace(t.Context(), 3, newPeerURL)
		assert.ErrorContains(t, err, "Next: run the replacement on the new member's host")
		assert.Empty(t, fake.Writes())
	})
}
