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

// aborts are Abort, and AbortStep with lost memory.
var aborts = map[string]func(context.Context, *learner.LearnerJoiner) error{
	"in one call": func(ctx context.Context, j *learner.LearnerJoiner) error { return j.Abort(ctx, newMember) },
	"by steps": func(ctx context.Context, j *learner.LearnerJoiner) error {
		var memory member.Memory
		for i := 0; ; i++ {
			r, err := j.AbortStep(ctx, newMember, memory)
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

// aLearnerOfOurs returns a cluster with a running learner, and the learner's host.
func aLearnerOfOurs() (*clustertest.Cluster, *clustertest.Host) {
	fake := clusterOf(3)
	fake.AddRaw(cluster.Member{ID: 44, Name: "new", PeerURLs: []string{newMember}, Learner: true})
	fake.Restart(44)
	time.Sleep(10 * time.Second)
	return fake, fake.Host(newMember)
}

// A crash or hook error interrupts Abort after the removal. The next Abort identifies the server by
// its data directory.
func TestAbortFinishesInterruptedAbort(t *testing.T) {
	for form, abort := range aborts {
		for _, point := range []string{"remove 1 after", "stop 1 before", "stop 1 after"} {
			t.Run(form+", killed at "+point, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					fake, host := aLearnerOfOurs()
					var err error
					for _, d := range []*crashPoint{{at: point}, {}} {
						died := d.plays(t.Context(), func(ctx context.Context) {
							var j *learner.LearnerJoiner
							if j, err = d.joiner(fake, nil, newMember); err == nil {
								err = abort(ctx, j)
							}
						})
						require.Equal(t, d.at != "", died)
					}
					require.NoError(t, err)
					nothingIsLeft(t, fake, host)
				})
			})
		}
		t.Run(form+", the hook fails", func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fake, host := aLearnerOfOurs()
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
				nothingIsLeft(t, fake, host)
			})
		})
	}
}

func nothingIsLeft(t *testing.T, fake *clustertest.Cluster, host *clustertest.Host) {
	t.Helper()
	_, listed := ours(fake)
	assert.False(t, listed)
	assert.False(t, host.Running())
	assert.Positive(t, fake.Count(clustertest.OpStop))
	data, err := host.Inspect(t.Context())
	require.NoError(t, err)
	assert.Equal(t, cluster.DataEmpty, data.Kind, "its data is moved aside")
}

// A server may be stopped only if its data belongs to a removed member, because the URL, endpoints
// or directory may be wrong.
func TestAbortWithoutEntryKeepsUnrelatedServerAndData(t *testing.T) {
	for form, abort := range aborts {
		for name, set := range map[string]func(*clustertest.Host){
			"a member elsewhere":      func(h *clustertest.Host) { h.SetData(clustertest.ClusterID, 3) },
			"of another cluster":      func(h *clustertest.Host) { h.SetData(0xbad, 77) },
			"what nobody can read":    func(h *clustertest.Host) { h.Damage("bad magic") },
			"nothing, as far as seen": func(*clustertest.Host) {},
		} {
			t.Run(form+", the directory holds "+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					fake := clusterOf(3)
					host := fake.Host(newMember)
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

// After the removal, only DataDir shows that the member ran here. Without it, Leave returns
// ErrNoMember.
func TestLeaveFinishesInterruptedLeave(t *testing.T) {
	for _, point := range []string{"move-leader 1 after", "remove 1 before", "remove 1 after", "stop 1 before", "stop 1 after"} {
		for _, seen := range []bool{true, false} {
			t.Run(fmt.Sprintf("killed at %s, its data can be seen %t", point, seen), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					fake := clusterOf(3)
					host := fake.HostOf(1)
					var err error
					for _, d := range []*crashPoint{{at: point}, {}} {
						config := member.Config{Stop: d.hook("stop", host.Stop)}
						if seen {
							config.DataDir = host
						}
						died := d.plays(t.Context(), func(ctx context.Context) { err = member.Leave(ctx, crashingClient{fake, d}, 1, config) })
						require.Equal(t, d.at != "", died)
					}
					assert.Len(t, fake.Members(), 2)
					if removed := !strings.HasPrefix(point, "move") && point != "remove 1 before"; removed && !seen {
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
