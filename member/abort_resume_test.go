package member_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// aborts has both ways to abort a join. The AbortStep loop loses its Memory after the removal.
var aborts = map[string]func(context.Context, *learner.LearnerJoiner) error{
	"Abort": func(ctx context.Context, j *learner.LearnerJoiner) error { return j.Abort(ctx, newPeerURL) },
	"AbortStep": func(ctx context.Context, j *learner.LearnerJoiner) error {
		var memory member.Memory
		for i := 0; ; i++ {
			r, err := j.AbortStep(ctx, newPeerURL, memory)
			if err != nil || r.Did == member.DoDone {
				return err
			}
			if memory = r.Memory; r.Did == member.DoRemove {
				memory = member.Memory{} // forgets the removal
			}
			time.Sleep(r.After)
		}
	},
}

// clusterWithLearner returns a cluster with a running learner, and the learner's host.
func clusterWithLearner() (*clustertest.Cluster, *clustertest.Host) {
	fake := clusterOf(3)
	fake.AddRaw(cluster.Member{ID: 44, Name: "new", PeerURLs: []string{newPeerURL}, Learner: true})
	fake.Restart(44)
	time.Sleep(10 * time.Second)
	return fake, fake.Host(newPeerURL)
}

// A crash or hook error interrupts Abort after the removal. The next Abort identifies the server by
// its data directory.
func TestAbortFinishesInterruptedAbort(t *testing.T) {
	for form, abort := range aborts {
		for _, point := range []string{"remove 1 after", "stop 1 before", "stop 1 after"} {
			t.Run(form+", killed at "+point, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					fake, host := clusterWithLearner()
					var err error
					for _, d := range []*crashPoint{{at: point}, {}} {
						died := d.run(t.Context(), func(ctx context.Context) {
							var j *learner.LearnerJoiner
							if j, err = d.joiner(fake, nil, newPeerURL); err == nil {
								err = abort(ctx, j)
							}
						})
						require.Equal(t, d.at != "", died)
					}
					require.NoError(t, err)
					assertAborted(t, fake, host)
				})
			})
		}
		t.Run(form+", the Stop hook fails", func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fake, host := clusterWithLearner()
				stops := 0
				j, err := learner.NewJoiner(fake, "new", member.Config{DataDir: host, Stop: func(ctx context.Context) error {
					if stops++; stops == 1 {
						return errors.New("the kubelet does not answer")
					}
					return host.Stop(ctx)
				}})
				require.NoError(t, err)
				require.ErrorIs(t, abort(t.Context(), j), member.ErrHook)
				require.NoError(t, abort(t.Context(), j))
				assert.Equal(t, 2, stops)
				assertAborted(t, fake, host)
			})
		})
	}
}

// The Steps have removed the voter that lost its data, and have added a learner for its host.
func TestAbortStepRemovesNewLearnerIfMemoryComesFromRejoin(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		const newLearner = 4
		fake.Kill(3)
		fake.Wipe(3)
		j := joinerAt(t, fake, "m3", peerURL(3), func(c *member.Config) { c.Rejoin = true })
		var step member.StepResult
		var err error
		for !isListed(fake, newLearner) {
			time.Sleep(time.Second)
			step, err = j.Step(ctx, peerURL(3), step.Memory)
			require.NoError(t, err)
		}
		for step.Did != member.DoDone {
			time.Sleep(time.Second)
			step, err = j.AbortStep(ctx, peerURL(3), step.Memory)
			require.NoError(t, err)
		}
		assert.False(t, isListed(fake, newLearner))
	})
}

// A stepFunc is the method Step or AbortStep of a joiner.
type stepFunc func(context.Context, string, member.Memory) (member.StepResult, error)

// repeatStep calls step for the host at newPeerURL, with 30 seconds for each call, until it fails or is done.
func repeatStep(t *testing.T, step stepFunc, memory member.Memory) (member.Memory, error) {
	for range 1000 {
		r, err := step(timeLimit(t, 30*time.Second), newPeerURL, memory)
		if memory = r.Memory; err != nil || r.Did == member.DoDone {
			return memory, err
		}
		time.Sleep(r.After)
	}
	return memory, errors.New("the Steps do not end")
}

// A controller begins to remove a member, wants it again, and later removes it permanently.
func TestAbortStepRemovesMemberThatJoinedAfterUnfinishedAbort(t *testing.T) {
	for _, returnAt := range []member.Moment{member.CaughtUp, member.Serving} {
		withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
			j := joinerAt(t, fake, joinerName, newPeerURL, func(c *member.Config) { c.AlsoVoter, c.ReturnAt = true, returnAt })
			added, err := j.Step(ctx, newPeerURL, member.Memory{})
			require.NoError(t, err)
			removed, err := j.AbortStep(ctx, newPeerURL, added.Memory)
			require.NoError(t, err)
			memory, err := repeatStep(t, j.Step, removed.Memory)
			require.NoError(t, err)

			_, err = repeatStep(t, j.AbortStep, memory)
			require.NoError(t, err)
			assert.Len(t, fake.Members(), 3)
		})
	}
}

// beginAbortWithoutDataDir removes a running learner with one AbortStep, which does not stop its server yet.
func beginAbortWithoutDataDir(t *testing.T, fake *clustertest.Cluster) (*learner.LearnerJoiner, member.Memory) {
	addStandby(t, fake, joinerName, newPeerURL)
	j := joinerAt(t, fake, joinerName, newPeerURL, unsetDataDir, unsetExited)
	removed, err := j.AbortStep(t.Context(), newPeerURL, member.Memory{})
	require.NoError(t, err)
	require.Equal(t, member.DoRemove, removed.Did)
	time.Sleep(10 * time.Second)
	return j, removed.Memory
}

// The Step's deadline ends before the response to its add, so its Memory lacks the new learner.
func TestAbortStepRemovesLearnerOfInterruptedAddAfterUnfinishedAbort(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, _ context.Context, fake *clustertest.Cluster) {
		j, memory := beginAbortWithoutDataDir(t, fake)
		fake.FaultNext(clustertest.OpAdd, clustertest.Fault{HangAfter: true})
		added, _ := j.Step(timeLimit(t, 3*time.Second), newPeerURL, memory)
		require.Len(t, fake.Members(), 4)

		_, err := repeatStep(t, j.AbortStep, added.Memory)
		require.NoError(t, err)
		assert.Len(t, fake.Members(), 3)
	})
}

// Without a DataDir, only the Memory shows that the server is the removed member's.
func TestAbortStepStopsServerAfterStepThatCouldNotJoinAgain(t *testing.T) {
	for name, fault := range map[string]func(*clustertest.Cluster){
		"the cluster is unreadable": func(fake *clustertest.Cluster) { failEndpoints(fake, errors.New("connection refused")) },
		"the stop hook fails":       func(fake *clustertest.Cluster) { fake.Deny(clustertest.OpStop, assert.AnError) },
	} {
		t.Run(name, func(t *testing.T) {
			withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
				j, memory := beginAbortWithoutDataDir(t, fake)
				fault(fake)
				step, _ := j.Step(ctx, newPeerURL, memory)
				require.Error(t, step.Why)
				fake.ClearFaults()
				fake.ResetCalls()

				_, err := repeatStep(t, j.AbortStep, step.Memory)
				require.NoError(t, err)
				assert.Equal(t, 1, fake.Count(clustertest.OpStop))
			})
		})
	}
}

func assertAborted(t *testing.T, fake *clustertest.Cluster, host *clustertest.Host) {
	t.Helper()
	_, listed := findNewMember(fake)
	assert.False(t, listed)
	assert.False(t, host.Running())
	assert.Positive(t, fake.Count(clustertest.OpStop))
	data, err := host.Inspect(t.Context())
	require.NoError(t, err)
	assert.Equal(t, cluster.DataEmpty, data.Kind, "the data must be archived")
}

// A server may be stopped only if its data belongs to a removed member, because the URL, endpoints
// or directory may be wrong.
func TestAbortOfUnlistedMemberKeepsUnrelatedServerAndData(t *testing.T) {
	for form, abort := range aborts {
		for name, set := range map[string]func(*clustertest.Host){
			"data of another member":  func(h *clustertest.Host) { h.SetData(clustertest.ClusterID, 3) },
			"data of another cluster": func(h *clustertest.Host) { h.SetData(0xbad, 77) },
			"damaged data":            func(h *clustertest.Host) { h.Damage("bad magic") },
			"no data":                 func(*clustertest.Host) {},
		} {
			t.Run(form+", the directory holds "+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					fake := clusterOf(3)
					host := fake.Host(newPeerURL)
					set(host)
					j, err := learner.NewJoiner(fake, "new", member.Config{DataDir: host, Stop: host.Stop})
					require.NoError(t, err)
					require.NoError(t, abort(t.Context(), j))
					assert.Zero(t, fake.Count(clustertest.OpStop))
					assert.Zero(t, fake.Count(clustertest.OpArchive))
				})
			})
		}
	}
}

// After the removal, only DataDir shows that the member ran on this host. Without DataDir, the second Leave
// then returns ErrNoMember.
func TestLeaveResumesAfterCrashButNeedsDataDirOnceMemberIsRemoved(t *testing.T) {
	for _, point := range []string{"move-leader 1 after", "remove 1 before", "remove 1 after", "stop 1 before", "stop 1 after"} {
		for _, withDataDir := range []bool{true, false} {
			t.Run(fmt.Sprintf("killed at %s, DataDir set: %t", point, withDataDir), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					fake := clusterOf(3)
					host := fake.HostOf(1)
					var err error
					for _, d := range []*crashPoint{{at: point}, {}} {
						config := member.Config{Stop: d.hook("stop", host.Stop)}
						if withDataDir {
							config.DataDir = host
						}
						died := d.run(t.Context(), func(ctx context.Context) { err = member.Leave(ctx, crashingClient{fake, d}, 1, config) })
						require.Equal(t, d.at != "", died)
					}
					assert.Len(t, fake.Members(), 2)
					if removed := !strings.HasPrefix(point, "move") && point != "remove 1 before"; removed && !withDataDir {
						require.ErrorIs(t, err, member.ErrNoMember)
						return
					}
					require.NoError(t, err)
					assert.False(t, host.Running())
					assert.Positive(t, fake.Count(clustertest.OpStop))
				})
			})
		}
	}
}
