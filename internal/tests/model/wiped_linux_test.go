package model

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/member/statefile"
	"github.com/etcdjoin/etcdjoin/version"
)

// bootingHost is the host at newURL. Its config has RejoinIfWiped.
type bootingHost struct {
	*clustertest.Host
	t      *testing.T
	c      *clustertest.Cluster
	config member.Config
	file   string // the path of etcd's settings; "" with own hooks
}

// withOwnHooks returns a host that has Config.State, and no file.
func withOwnHooks(t *testing.T) *bootingHost {
	c := threeVoters()
	host := c.Host(newURL)
	return &bootingHost{host, t, c, member.Config{
		Start: host.Start, StopMember: host.StopMember, Exited: host.Exited, DataDir: host, RejoinIfWiped: true,
		State: statefile.File{Path: filepath.Join(t.TempDir(), "state.json")}, Observe: func(member.Event) {},
	}, ""}
}

// withFile returns a host that has the file of a ready-made config, and no Config.State.
func withFile(t *testing.T) *bootingHost {
	h := withOwnHooks(t)
	spec := manifest.Spec{
		Version: version.MustParse("3.6.16"), DataDir: t.TempDir(),
		ListenPeerURLs: []string{"http://0.0.0.0:2380"}, ListenClientURLs: []string{"http://0.0.0.0:2379"},
	}
	h.file = filepath.Join(t.TempDir(), "etcd.yaml")
	ready := spec.ConfigFile(h.file, func(context.Context, bool) error { return nil }, nil)
	h.config.State, h.config.HostFile = nil, ready.HostFile
	h.config.Start = func(ctx context.Context, s member.StartSpec) error {
		if err := ready.Start(ctx, s); err != nil {
			return err
		}
		return h.Start(ctx, s)
	}
	return h
}

// try makes a call with a changed copy of the config.
func (h *bootingHost) try(call entryPoint, changes ...func(*member.Config)) error {
	config := h.config
	for _, change := range changes {
		change(&config)
	}
	return call(within(h.t, 5*time.Minute), newProgram(h.t, h.c, config))
}

// joined makes the host the voter newID.
func (h *bootingHost) joined() *bootingHost {
	require.NoError(h.t, h.try(entryPoints["Join"]))
	time.Sleep(10 * time.Second)
	return h
}

func (h *bootingHost) requireNewVoter() {
	h.t.Helper()
	members := h.c.Members()
	require.Len(h.t, members, 4)
	require.NotEqual(h.t, newID, members[3].ID)
	require.Len(h.t, h.c.LiveVoters(), 4)
}

func (h *bootingHost) requireStaysOut(call entryPoint) {
	h.t.Helper()
	h.c.ResetCalls()
	err := h.try(call)
	require.ErrorIs(h.t, err, member.ErrRemoved)
	assert.ErrorContains(h.t, err, "stays out")
	assert.False(h.t, member.Retryable(err))
	assert.Empty(h.t, h.c.Writes())
	assert.Zero(h.t, h.c.Count(clustertest.OpArchive)+h.c.Count(clustertest.OpStart))
}

func explicitRejoin(c *member.Config) { c.Rejoin = true }

// bootCalls are the entry points that can add this host.
var bootCalls = map[string]entryPoint{
	"Join": entryPoints["Join"],
	"Step": entryPoints["Step"],
	"Step without Memory": func(ctx context.Context, p program) error {
		return stepUntilDone(func(member.Memory) (member.StepResult, error) { return p.joiner.Step(ctx, newURL, member.Memory{}) })
	},
	"Add, then Join": afterAddAndStart(entryPoints["Join"]),
	"VotingJoiner": func(ctx context.Context, p program) error {
		joiner, err := member.NewVotingJoiner(p.client, "new", p.config)
		if err == nil {
			_, err = joiner.Join(ctx, newURL)
		}
		return err
	},
}

func TestEveryEntryPointWithRejoinIfWipedKeepsRemovedHostOut(t *testing.T) {
	calls := allEntryPoints()
	for name, call := range bootCalls {
		calls[name] = call
	}
	forEntryPoints(t, calls, func(t *testing.T, call entryPoint) {
		h := withOwnHooks(t).joined()
		h.c.Removed(newID)
		h.requireStaysOut(call)
	})
}

func TestHostWithOnlySealedFileOfRemovedMemberStaysOutUntilRejoin(t *testing.T) {
	forEntryPoints(t, bootCalls, func(t *testing.T, call entryPoint) {
		h := withFile(t).joined()
		h.c.Removed(newID)
		h.Wipe()
		h.requireStaysOut(call)
		time.Sleep(10 * time.Second)
		require.NoError(t, h.try(entryPoints["Join"], explicitRejoin))
		h.requireNewVoter()
	})
}

// addAgain adds a learner with this host's peer URL, as etcdctl does on another host.
func (h *bootingHost) addAgain() {
	time.Sleep(10 * time.Second)
	_, err := learner.Add(within(h.t, time.Minute), h.c, "new", newURL, member.Config{Observe: func(member.Event) {}})
	require.NoError(h.t, err)
}

func TestEntryThatOperatorHasAddedAfterRemovalStartsOnlyOnWipedHost(t *testing.T) {
	calls := maps.Clone(bootCalls)
	delete(calls, "VotingJoiner") // it refuses a learner
	forEntryPoints(t, calls, func(t *testing.T, call entryPoint) {
		h := withFile(t).joined()
		h.c.Removed(newID)
		h.addAgain()
		h.requireStaysOut(entryPoints["Join"]) // the entry may be meant for another machine

		h.Wipe()
		require.NoError(t, h.try(call))
		h.requireNewVoter()
	})
}

func TestWipedHostJoinsClusterThatWasFoundedAgainAfterHintIsFollowed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := withFile(t).joined()
		h.c.Removed(newID) // for this host, a new cluster differs only in its ID
		h.Wipe()
		require.ErrorContains(t, h.try(entryPoints["Join"]), "if the cluster was founded again, delete "+h.file+", and repeat the call")

		require.NoError(t, os.Remove(h.file))
		time.Sleep(10 * time.Second)
		require.NoError(t, h.try(entryPoints["Join"]))
		h.requireNewVoter()
	})
}

func TestLeaveWithoutDataNamesMemberOfSealedFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := withFile(t).joined()
		h.Wipe()
		err := h.try(func(ctx context.Context, p program) error { return p.joiner.Leave(ctx) })
		require.ErrorIs(t, err, member.ErrNoMember)
		assert.ErrorContains(t, err, "which is "+newID.String()+" according to this host's sealed file")
	})
}

// The operator cancels a replacement in place before its removal, and retires the host instead.
func TestHostStaysOutAfterCancelledReplacementAndLeave(t *testing.T) {
	for name, newHost := range map[string]func(*testing.T) *bootingHost{"State": withOwnHooks, "file": withFile} {
		for _, wiped := range []bool{false, name == "file"} {
			synctest.Test(t, func(t *testing.T) {
				h := newHost(t).joined()
				interrupted, cancel := context.WithCancel(t.Context())
				defer cancel()
				require.ErrorIs(t, h.try(func(_ context.Context, p program) error {
					_, err := p.joiner.Replace(interrupted, newID, newURL)
					return err
				}, explicitRejoin, func(c *member.Config) {
					c.Observe = func(e member.Event) {
						if e.Kind == member.Removing {
							cancel()
						}
					}
				}), context.Canceled)
				require.Len(t, h.c.LiveVoters(), 4)

				if wiped {
					h.Wipe()
				}
				require.NoError(t, member.Leave(within(t, time.Minute), h.c, newID, h.config))
				h.requireStaysOut(entryPoints["Join"])
			})
		}
	}
}

func TestWipedHostReturnsWithRejoinIfWipedAndStaysOutAfterLaterRemoval(t *testing.T) {
	calls := map[string]entryPoint{}
	for name, call := range bootCalls {
		if name != "Step without Memory" { // it cannot prove that a member is dead
			calls[name] = call
		}
	}
	forEntryPoints(t, calls, func(t *testing.T, call entryPoint) {
		h := withFile(t).joined()
		h.Wipe()
		require.NoError(t, h.try(call))
		h.requireNewVoter()
		h.c.Removed(h.c.Members()[3].ID)
		h.requireStaysOut(call)
	})
}

func TestReplaceWithRejoinIfWipedReusesWipedHostButArchivesNoData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := withFile(t).joined()
		require.ErrorIs(t, h.try(func(ctx context.Context, p program) error {
			_, err := p.joiner.Replace(ctx, newID, newURL)
			return err
		}), member.ErrRemoved)
		require.Len(t, h.c.LiveVoters(), 4)

		h.c.Removed(newID)
		h.Wipe()
		require.NoError(t, h.try(entryPoints["Replace"]))
	})
}

func TestRestartAndPromoteIgnoreRejoinIfWiped(t *testing.T) {
	calls := map[string]entryPoint{
		"Restart": func(ctx context.Context, p program) error {
			_, err := p.joiner.Restart(ctx, newURL)
			return err
		},
		"Promote": func(ctx context.Context, p program) error {
			_, err := learner.Promote(ctx, p.client, newID, p.config)
			return err
		},
	}
	forEntryPoints(t, calls, func(t *testing.T, call entryPoint) {
		h := withOwnHooks(t).joined()
		h.Wipe()
		h.c.ResetCalls()
		assert.Regexp(t, "data lost|no progress|timed out|stalled", h.try(call))
		assert.Empty(t, h.c.Writes())
	})
}

func TestHostStaysOutAfterLeaveOrDeclinedRejoin(t *testing.T) {
	declined := errors.New("declined")
	for name, remove := range map[string]func(*bootingHost){
		"Leave": func(h *bootingHost) {
			require.NoError(h.t, member.Leave(within(h.t, time.Minute), h.c, newID, h.config))
		},
		"MayRemove has refused the rejoin": func(h *bootingHost) {
			h.Wipe()
			require.ErrorIs(h.t, h.try(entryPoints["Join"], func(c *member.Config) {
				c.MayRemove = func(context.Context, cluster.Member) error { return declined }
			}), declined)
			h.c.Removed(newID)
		},
		"the voter has served after a refused Abort": func(h *bootingHost) {
			h.c.Deny(clustertest.OpRemove, rpctypes.ErrPermissionDenied)
			require.ErrorIs(h.t, h.try(abortJoin, func(c *member.Config) { c.AlsoVoter = true }), rpctypes.ErrPermissionDenied)
			h.c.ClearFaults()
			require.NoError(h.t, h.try(entryPoints["Join"]))
			h.c.Removed(newID)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := withFile(t).joined()
				remove(h)
				h.requireStaysOut(entryPoints["Join"])
			})
		})
	}
}

func abortJoin(ctx context.Context, p program) error { return p.joiner.Abort(ctx, newURL) }

// ownRemoval is a call with which a host removes or abandons its own member.
type ownRemoval struct {
	prepare func(*bootingHost)
	call    entryPoint
	options func(*member.Config)
	from    []member.Kind // the first such event shows that the call has begun to change the host or the cluster
}

var errNotNow = errors.New("not now")

func refusePromotion(c *member.Config) {
	c.MayPromote = func(context.Context, cluster.Member) error { return errNotNow }
}

func ownRemovals() map[string]ownRemoval {
	wiped := func(h *bootingHost) { h.joined().Wipe() }
	sealedLearner := func(h *bootingHost) { require.ErrorIs(h.t, h.try(entryPoints["Join"], refusePromotion), errNotNow) }
	withoutOption := func(c *member.Config) { c.RejoinIfWiped, c.AlsoVoter = false, true }
	removing := []member.Kind{member.Removing}
	return map[string]ownRemoval{
		"rejoin":          {wiped, entryPoints["Join"], func(*member.Config) {}, removing},
		"rejoin by Steps": {wiped, entryPoints["Step"], func(*member.Config) {}, removing},
		"rejoin after a panic on an outdated log": {func(h *bootingHost) {
			h.joined().c.Supervised(true)
			h.SetData(clustertest.ClusterID, newID)
		}, entryPoints["Join"], func(*member.Config) {}, removing},
		"Rejoin after a removal": {
			func(h *bootingHost) { h.joined().c.Removed(newID) }, entryPoints["Join"], explicitRejoin, []member.Kind{member.Archived},
		},
		"undo": {func(*bootingHost) {}, entryPoints["Join"], func(c *member.Config) {
			refusePromotion(c)
			c.OnFailure = member.Undo
		}, removing},
		"Abort of a learner": {sealedLearner, abortJoin, withoutOption, removing},
		"Abort of a voter":   {func(h *bootingHost) { h.joined() }, abortJoin, withoutOption, removing},
		"AbortStep": {sealedLearner, func(ctx context.Context, p program) error {
			return stepUntilDone(func(m member.Memory) (member.StepResult, error) { return p.joiner.AbortStep(ctx, newURL, m) })
		}, withoutOption, removing},
	}
}

// killedAt makes the call, and ends it without any clean-up at its nth step. It returns false if the call has fewer steps.
func (r ownRemoval) killedAt(h *bootingHost, nth int) (killed bool) {
	defer func() {
		if cause := recover(); cause != nil && !killed {
			panic(cause)
		}
	}()
	steps := 0
	err := h.try(r.call, r.options, func(c *member.Config) {
		c.Observe = func(e member.Event) {
			isStep := e.Kind != member.Waiting && e.Kind != member.Progressed && e.Kind != member.Warned
			if isStep && (steps > 0 || slices.Contains(r.from, e.Kind)) {
				steps++
			}
			if steps == nth && !killed {
				killed = true
				panic("killed")
			}
		}
	})
	if !errors.Is(err, errNotNow) {
		require.NoError(h.t, err)
	}
	require.Positive(h.t, steps)
	return false
}

func TestBootWithRejoinIfWipedJoinsAfterOwnRemovalThatWasKilledAtAnyStep(t *testing.T) {
	level.Need(t, level.Medium)
	for record, newHost := range map[string]func(*testing.T) *bootingHost{"file": withFile, "State": withOwnHooks} {
		for name, removal := range ownRemovals() {
			for nth, killed := 1, true; killed; nth++ {
				killed = false
				t.Run(fmt.Sprintf("%s/%s/step %d", record, name, nth), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						h := newHost(t)
						removal.prepare(h)
						killed = removal.killedAt(h, nth)
						require.NoError(t, h.try(entryPoints["Join"]))
						require.Len(t, h.c.Members(), 4)
						require.Len(t, h.c.LiveVoters(), 4)
					})
				})
			}
		}
	}
}

func TestBootWithRejoinIfWipedArchivesDataThatOwnUndoHasLeft(t *testing.T) {
	for name, fault := range map[string]func(*bootingHost){
		"no stop hook": func(h *bootingHost) { h.config.StopMember = nil },
		"failed archive": func(h *bootingHost) {
			h.c.FaultNext(clustertest.OpArchive, clustertest.Fault{Before: errors.New("busy")})
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := withOwnHooks(t)
				fault(h)
				require.ErrorIs(t, h.try(entryPoints["Join"], ownRemovals()["undo"].options), errNotNow)
				data, err := h.Inspect(t.Context())
				require.NoError(t, err)
				require.Equal(t, newID, data.MemberID)
				require.NoError(t, h.Stop(t.Context())) // as at a reboot
				require.NoError(t, h.try(entryPoints["Join"]))
				h.requireNewVoter()
			})
		})
	}
}

func TestFileIsNoEvidenceOfRemovalIfUnsealedOrOfAnotherHost(t *testing.T) {
	t.Run("unsealed", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h := withFile(t)
			h.config.SkipSeal = true
			h.joined().c.Removed(newID)
			h.Wipe()
			require.NoError(t, h.try(entryPoints["Join"]))
			h.requireNewVoter()
		})
	})
	t.Run("from the image of a removed host", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			const cloneURL = "http://e:2380"
			h := withFile(t).joined()
			h.c.Removed(newID)
			config := h.config
			config.DataDir = h.c.Host(cloneURL)
			_, err := learner.Add(within(t, time.Minute), h.c, "clone", cloneURL, config)
			require.NoError(t, err)
			require.Len(t, h.c.Members(), 4)
		})
	})
}

func TestLateRemovalOfCancelledRejoinIsNotBlamedOnAnotherClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := withFile(t).joined()
		h.Wipe()
		ctx, cancel := context.WithCancel(t.Context())
		h.c.FaultNext(clustertest.OpRemove, clustertest.Fault{OnCall: cancel, Late: 3 * time.Second})
		require.ErrorIs(t, entryPoints["Join"](ctx, newProgram(t, h.c, h.config)), context.Canceled)
		err := h.try(entryPoints["Join"])
		require.ErrorContains(t, err, "an earlier call on this host has removed")
		assert.True(t, member.Retryable(err))
		require.NoError(t, h.try(entryPoints["Join"]))
		h.requireNewVoter()
	})
}
