package member_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/tests/slow"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// These tests pass mistaken arguments or another host's state. Other members must stay unharmed.

func TestReplaceInPlaceKeepsVoterUntilLearnerSlotIsFree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clusterOf(3)
		holder := addStandby(t, fake, "standby", newPeerURL)
		replace := func(ctx context.Context) (member.Replacement, error) {
			return joinerAt(t, fake, "new", peerURL(2), func(c *member.Config) { c.Rejoin = true }).Replace(ctx, 2, peerURL(2))
		}
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		_, err := replace(ctx)
		require.ErrorIs(t, err, member.ErrSlotTaken)
		var failed *member.JoinError
		require.ErrorAs(t, err, &failed)
		assert.False(t, failed.Changed)
		assert.Contains(t, failed.Hint, "--max-learners")
		assert.Len(t, fake.LiveVoters(), 3)
		assert.Zero(t, fake.Count(clustertest.OpStop))

		time.AfterFunc(time.Minute, func() { fake.Removed(holder) })
		r, err := replace(t.Context())
		require.NoError(t, err)
		assert.Equal(t, 3, r.Voters)
	})
}

func TestReplaceCallsMayAddBeforeRemovingOldMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clusterOf(3)
		var hookArgs []cluster.Member
		_, err := joinerAt(t, fake, "new", peerURL(2), func(c *member.Config) {
			c.Rejoin = true
			c.MayAdd = func(_ context.Context, m cluster.Member) error {
				hookArgs = append(hookArgs, m)
				return errors.New("not today")
			}
		}).Replace(t.Context(), 2, peerURL(2))
		require.ErrorContains(t, err, "not today")
		assert.Equal(t, []cluster.Member{{Name: "new", PeerURLs: []string{peerURL(2)}, Learner: true}}, hookArgs)
		assert.Len(t, fake.LiveVoters(), 3)
		assert.Empty(t, fake.Writes())
	})
}

func TestReplaceRefusesAnotherVotersURLUnlessOldMemberIsDead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clusterOf(3)
		_, err := joinerAt(t, fake, "m3", peerURL(3)).Replace(t.Context(), 2, peerURL(3))
		require.ErrorIs(t, err, member.ErrQuorumAtRisk)
		assert.ErrorContains(t, err, "is already a voter and may be unrelated to voter 2")
		assert.Empty(t, fake.Writes())

		fake.Kill(2)
		time.Sleep(10 * time.Second)
		r, err := joinerAt(t, fake, "m3", peerURL(3)).Replace(t.Context(), 2, peerURL(3))
		require.NoError(t, err, "removing a dead voter must be allowed")
		assert.Equal(t, 2, r.Voters)
	})
}

// With two voters, only the State shows that the new voter is the replacement.
func TestResumingReplaceInClusterOfTwoRequiresState(t *testing.T) {
	for name, state := range map[string]*member.MemoryState{"with a State": {}, "without a State": nil} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fake, d := clusterOf(2), &crashPoint{at: "remove 1 before"}
				replace := func(d *crashPoint) (err error) {
					d.run(t.Context(), func(ctx context.Context) {
						j, _ := d.joiner(fake, state, newPeerURL)
						_, err = j.Replace(ctx, 2, newPeerURL)
					})
					return err
				}
				_ = replace(d)
				require.True(t, d.died())
				require.Len(t, fake.LiveVoters(), 3)
				err := replace(&crashPoint{})
				if state == nil {
					require.ErrorIs(t, err, member.ErrQuorumAtRisk)
					assert.Len(t, fake.LiveVoters(), 3)
					return
				}
				require.NoError(t, err)
				assert.Len(t, fake.LiveVoters(), 2)
			})
		})
	}
}

// A disk was copied during a join. The host with the copy must keep the member of the original host.
func TestJoinAndAbortIgnoreSavedStateOfAnotherHost(t *testing.T) {
	for name, do := range map[string]func(context.Context, *learner.LearnerJoiner) error{
		"join": func(ctx context.Context, j *learner.LearnerJoiner) error {
			_, err := j.Join(ctx, peerURL(8))
			return err
		},
		"abort": func(ctx context.Context, j *learner.LearnerJoiner) error { return j.Abort(ctx, peerURL(8)) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fake, state, copied := clusterOf(3), &member.MemoryState{}, &member.MemoryState{}
				fake.SetLearnerLimit(2)
				_, err := joinerAt(t, fake, "new", newPeerURL, func(c *member.Config) {
					c.State = state
					start := c.Start
					c.Start = func(ctx context.Context, spec member.StartSpec) error { // the other host acts during this slow start
						n, err := state.Load(ctx)
						require.NoError(t, err)
						require.NoError(t, copied.Save(ctx, n))
						require.NoError(t, do(ctx, joinerAt(t, fake, "other", peerURL(8), func(c *member.Config) { c.State = copied })))
						_, listed := fake.Member(spec.MemberID)
						assert.True(t, listed)
						return start(ctx, spec)
					}
				}).Join(t.Context(), newPeerURL)
				if name == "join" { // the other join changed the member list, so the first start may have failed
					_, err = joinerAt(t, fake, "new", newPeerURL, func(c *member.Config) { c.State = state }).Join(t.Context(), newPeerURL)
				}
				require.NoError(t, err)
				assert.False(t, pending(t, state))
				assert.False(t, pending(t, copied))
			})
		})
	}
}

func TestStepsIgnoreMemoryOfAnotherJoiner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clusterOf(3)
		fake.SetLearnerLimit(2)
		one, other := newPeerURL, peerURL(8)
		steps := func(step func(member.Memory) (member.StepResult, error), memory member.Memory, until member.Do) member.Memory {
			for range 100 {
				s, err := step(memory)
				require.NoError(t, err)
				memory = s.Memory
				if s.Did == until {
					return memory
				}
				time.Sleep(s.After)
			}
			t.Fatal("100 steps did not reach: ", until)
			return memory
		}
		join := func(name, url string) func(member.Memory) (member.StepResult, error) {
			return func(m member.Memory) (member.StepResult, error) {
				return joinerAt(t, fake, name, url, func(c *member.Config) { c.ReturnAt = member.CaughtUp }).Step(t.Context(), url, m)
			}
		}
		firstMemory := steps(join("one", one), member.Memory{}, member.DoStart)
		steps(join("other", other), firstMemory, member.DoDone)
		steps(join("one", one), firstMemory, member.DoDone)
		require.Len(t, fake.Members(), 5)

		abort := func(name, url string) func(member.Memory) (member.StepResult, error) {
			return func(m member.Memory) (member.StepResult, error) {
				return joinerAt(t, fake, name, url).AbortStep(t.Context(), url, m)
			}
		}
		firstMemory.Aborting = firstMemory.Started
		steps(abort("other", other), firstMemory, member.DoDone)
		assert.True(t, fake.Host(one).Running())
		assert.False(t, fake.Host(other).Running())
		_, listed := fake.Member(firstMemory.Started)
		assert.True(t, listed)
		assert.Len(t, fake.Members(), 4)
	})
}

func TestLeaveRejectsIDIfDataDirHoldsAnotherMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clusterOf(3)
		host := fake.HostOf(3)
		err := member.Leave(t.Context(), fake, 2, member.Config{Stop: host.Stop, DataDir: host})
		require.ErrorAs(t, err, new(*member.InputError))
		assert.Len(t, fake.LiveVoters(), 3)
		assert.True(t, host.Running())
	})
}

func TestReplaceVoterRejectsLearnerOnlyOptions(t *testing.T) {
	for name, change := range map[string]func(*member.Config){
		"ReturnAt CaughtUp": func(c *member.Config) { c.ReturnAt = member.CaughtUp },
		"OnlyLearner":       func(c *member.Config) { c.OnlyLearner = true },
	} {
		for _, url := range []string{newPeerURL, peerURL(2)} {
			t.Run(name+" "+url, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					fake := clusterOf(3)
					rejoin := func(c *member.Config) { c.Rejoin = true }
					_, err := joinerAt(t, fake, "new", url, rejoin, change).Replace(t.Context(), 2, url)
					require.ErrorIs(t, err, member.ErrVoter)
					assert.Empty(t, fake.Writes())

					holder := addStandby(t, fake, "standby", peerURL(8))
					_, err = joinerAt(t, fake, "new", newPeerURL, rejoin, change).Replace(t.Context(), holder, newPeerURL)
					require.NoError(t, err)
					_, listed := fake.Member(holder)
					assert.False(t, listed)
					assert.Len(t, fake.Members(), 4)
				})
			})
		}
	}
}

// The cluster was recreated, or the endpoints are wrong.
func TestStepRejectsMemoryOfAnotherCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clusterOf(3)
		memory := member.Memory{Cluster: 0xbad}
		for range 3 {
			s, err := joinerAt(t, fake, "new", newPeerURL).Step(t.Context(), newPeerURL, memory)
			require.ErrorIs(t, err, cluster.ErrWrongCluster)
			var failed *member.JoinError
			require.ErrorAs(t, err, &failed)
			assert.Contains(t, failed.Hint, "discard the Memory")
			memory = s.Memory
		}
		assert.Empty(t, fake.Writes())
	})
}

// Step and AbortStep alternate randomly, each with any earlier memory. Other members must stay
// untouched, and a final series of Steps must finish the join.
func TestStepsFinishJoinDespiteOutdatedMemory(t *testing.T) {
	slow.Skip(t)
	for seed := range uint64(40) {
		synctest.Test(t, func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 0))
			fake, kept := clusterOf(3), []member.Memory{{}}
			step := func(do func(*learner.LearnerJoiner, context.Context, string, member.Memory) (member.StepResult, error), m member.Memory) member.StepResult {
				s, _ := do(joinerAt(t, fake, "new", newPeerURL, func(c *member.Config) { c.Rejoin = true }), t.Context(), newPeerURL, m)
				return s
			}
			join, abort := (*learner.LearnerJoiner).Step, (*learner.LearnerJoiner).AbortStep
			for range 25 {
				do := join
				if rng.IntN(3) == 0 {
					do = abort
				}
				kept = append(kept, step(do, kept[rng.IntN(len(kept))]).Memory)
				time.Sleep(time.Duration(rng.IntN(3000)) * time.Millisecond)
			}
			last := member.StepResult{Memory: kept[rng.IntN(len(kept))]}
			for range 300 {
				if last = step(join, last.Memory); last.Did == member.DoDone {
					break
				}
				time.Sleep(max(last.After, 100*time.Millisecond))
			}
			assert.Equal(t, member.DoDone, last.Did, "seed %d: %v", seed, last.Why)
			assert.Len(t, fake.LiveVoters(), 4)
			assert.False(t, fake.QuorumLost())
			assert.Empty(t, fake.VotesGivenToDead())
		})
	}
}

func TestConcurrentReplaceWithSameNewMemberRemovesOneVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake, errs := clusterOf(3), make(chan error)
		for _, old := range []cluster.ID{2, 3} {
			go func() {
				_, err := joinerAt(t, fake, "new", newPeerURL).Replace(t.Context(), old, newPeerURL)
				errs <- err
			}()
		}
		require.ErrorIs(t, errors.Join(<-errs, <-errs), member.ErrQuorumAtRisk)
		assert.Len(t, fake.LiveVoters(), 3)
	})
}

func TestConcurrentReplaceInPlaceRemovesOneVoterAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake, errs, fewest := clusterOf(3), make(chan error), 3
		for id := cluster.ID(1); id <= 3; id++ {
			go func() {
				_, err := joinerAt(t, fake, "new"+id.String(), peerURL(id), func(c *member.Config) { c.Rejoin = true }).Replace(t.Context(), id, peerURL(id))
				errs <- err
			}()
		}
		for done := 0; done < 3; {
			select {
			case err := <-errs:
				require.NoError(t, err)
				done++
			case <-time.After(time.Millisecond):
				fewest = min(fewest, len(fake.LiveVoters()))
			}
		}
		assert.Equal(t, 2, fewest)
		assert.Len(t, fake.LiveVoters(), 3)
	})
}
