package manifest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	learners "github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

var errStartReached = errors.New("the Start hook was called")

// A blankLogHost has the config of a pod beside an in-memory cluster. Its Start hook ends the call, so etcd never runs.
type blankLogHost struct {
	supervisedHost
	starts []observedStart
}

// An observedStart is the state in which the Start hook has found the host.
type observedStart struct {
	inLog      cluster.ID
	mayWriteIt bool
}

func onBlankLogHost(t *testing.T, test func(*testing.T, *blankLogHost)) {
	synctest.Test(t, func(t *testing.T) {
		h := new(blankLogHost)
		h.t, h.spec, h.location = t, hookSpec(t), location{StaticPod, filepath.Join(t.TempDir(), "etcd.yaml")}
		h.cluster = clustertest.New("http://10.0.0.11:2380", "http://10.0.0.13:2380", "http://10.0.0.14:2380")
		h.config = h.spec.StaticPod(h.path)
		h.config.Logger = slog.New(slog.DiscardHandler)
		h.config.Start = func(ctx context.Context, _ member.StartSpec) error {
			h.starts = append(h.starts, observedStart{h.inLog(), hostfile.Of[hostfile.StartCall](ctx).NewLearner != nil})
			return errStartReached
		}
		test(t, h)
	})
}

func (h *blankLogHost) inLog() cluster.ID { return blankLogIn(h.t.Context(), h.spec.dataDir()) }

// crashAfterStart leaves a learner with its blank log and its sealed pod.
func (h *blankLogHost) crashAfterStart() cluster.ID {
	start, err := h.joiner().Add(h.t.Context(), sealedURL)
	require.NoError(h.t, err)
	require.NoError(h.t, recordID(blankName(h.path), start.MemberID))
	writeBlankLog(h.t, h.spec.dataDir(), start.ClusterID, start.MemberID)
	require.NoError(h.t, h.spec.StaticPod(h.path).CallStart(h.t.Context(), start))
	require.True(h.t, h.isSealed())
	return start.MemberID
}

// runElsewhere lets the member run, become a voter, and end, while the data directory keeps its content.
func (h *blankLogHost) runElsewhere(id cluster.ID) {
	h.cluster.SetName(id, "cp-2")
	h.cluster.Restart(id)
	time.Sleep(10 * time.Second)
	h.cluster.Promoted(id)
	h.cluster.Kill(id)
}

// startingCalls are the calls that can start a listed member. The Steps end at the first error.
var startingCalls = map[string]func(context.Context, *blankLogHost, cluster.ID) error{
	"Join": func(ctx context.Context, h *blankLogHost, _ cluster.ID) error {
		_, err := h.joiner().Join(ctx, sealedURL)
		return err
	},
	"Step": func(ctx context.Context, h *blankLogHost, _ cluster.ID) (err error) {
		for did := (member.StepResult{}); err == nil && did.Did != member.DoDone; time.Sleep(did.After) {
			did, err = h.joiner().Step(ctx, sealedURL, did.Memory)
		}
		return err
	},
}

func TestNoCallStartsMemberThatHasRunOnItsBlankLog(t *testing.T) {
	calls := map[string]func(context.Context, *blankLogHost, cluster.ID) error{
		"Join": startingCalls["Join"],
		"Step": startingCalls["Step"],
		"Restart": func(ctx context.Context, h *blankLogHost, _ cluster.ID) error {
			_, err := h.joiner().Restart(ctx, sealedURL)
			return err
		},
		"Promote": func(ctx context.Context, h *blankLogHost, id cluster.ID) error {
			_, err := learners.Promote(ctx, h.cluster, id, h.config)
			return err
		},
	}
	for name, call := range calls {
		for state, down := range map[string][]cluster.ID{"quorum": nil, "no quorum": {1}, "power cut": {1, 2, 3}} {
			t.Run(name+" with "+state, func(t *testing.T) {
				onBlankLogHost(t, func(t *testing.T, h *blankLogHost) {
					id := h.crashAfterStart()
					h.runElsewhere(id)
					for _, other := range down {
						h.cluster.Kill(other)
					}
					time.Sleep(10 * time.Second)
					ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
					defer cancel()
					err := call(ctx, h, id)
					assert.Empty(t, h.starts)
					switch {
					case down == nil && name != "Promote": // a promotion only waits for a voter
						assert.ErrorIs(t, err, member.ErrDataLost)
					case name == "Restart":
						assert.ErrorIs(t, err, member.ErrNoMember)
					default:
						assert.ErrorIs(t, err, context.DeadlineExceeded)
					}
				})
			})
		}
	}
}

func TestStartHookMayWriteBlankLogOnlyForNewLearnerThatIsToBeSealed(t *testing.T) {
	for name, tc := range map[string]struct {
		prepare func(*blankLogHost)
		want    bool
	}{
		"new learner": {func(*blankLogHost) {}, true},
		"SkipSeal":    {func(h *blankLogHost) { h.config.SkipSeal = true }, false},
		"no DataDir":  {func(h *blankLogHost) { h.config.DataDir = nil }, false},
		"no quorum": {func(h *blankLogHost) {
			h.cluster.AddRaw(cluster.Member{PeerURLs: []string{sealedURL}, Learner: true})
			h.cluster.Kill(2)
			h.cluster.Kill(3)
			time.Sleep(10 * time.Second)
		}, false},
	} {
		for verb, call := range startingCalls {
			t.Run(verb+" with "+name, func(t *testing.T) {
				onBlankLogHost(t, func(t *testing.T, h *blankLogHost) {
					tc.prepare(h)
					require.ErrorIs(t, call(t.Context(), h, 0), errStartReached)
					assert.Equal(t, []observedStart{{mayWriteIt: tc.want}}, h.starts)
				})
			})
		}
	}
	onBlankLogHost(t, func(t *testing.T, h *blankLogHost) {
		voting, err := member.NewVotingJoiner(h.cluster, "cp-2", h.config)
		require.NoError(t, err)
		_, err = voting.Join(t.Context(), sealedURL)
		require.ErrorIs(t, err, errStartReached)
		assert.Equal(t, []observedStart{{}}, h.starts)
	})
}

func TestJoinContinuesOnOwnBlankLogAndDiscardsThatOfOtherMember(t *testing.T) {
	for verb, call := range startingCalls {
		t.Run(verb, func(t *testing.T) {
			onBlankLogHost(t, func(t *testing.T, h *blankLogHost) {
				id := h.crashAfterStart()
				require.ErrorIs(t, call(t.Context(), h, id), errStartReached)
				assert.Equal(t, id, h.starts[0].inLog)
			})
			for _, atBoot := range []bool{false, true} {
				onBlankLogHost(t, func(t *testing.T, h *blankLogHost) {
					h.cluster.Removed(h.crashAfterStart())
					h.config.RejoinIfWiped = atBoot
					require.ErrorIs(t, call(t.Context(), h, 0), errStartReached)
					assert.Equal(t, []observedStart{{mayWriteIt: true}}, h.starts)
					assert.NoFileExists(t, h.path, "the former pod must not run on the next log")
					assert.Equal(t, []string{"member"}, names(t, h.spec.DataDir))
				})
			}
			onBlankLogHost(t, func(t *testing.T, h *blankLogHost) {
				h.runElsewhere(h.crashAfterStart())
				h.config.RejoinIfWiped = true
				require.ErrorIs(t, call(t.Context(), h, 0), errStartReached)
				assert.Equal(t, []observedStart{{mayWriteIt: true}}, h.starts)
			})
		})
	}
}

// The log is hidden, as below a mount, or at the former path.
func TestLearnerGetsNewIDIfItsBlankLogHasLeftDataDirectory(t *testing.T) {
	hideLog := func(h *blankLogHost) cluster.ID {
		id := h.crashAfterStart()
		require.NoError(h.t, os.Rename(filepath.Join(h.spec.DataDir, "member"), filepath.Join(h.t.TempDir(), "member")))
		return id
	}
	for verb, call := range startingCalls {
		for _, atBoot := range []bool{false, true} {
			t.Run(fmt.Sprint(verb, " atBoot=", atBoot), func(t *testing.T) {
				onBlankLogHost(t, func(t *testing.T, h *blankLogHost) {
					id := hideLog(h)
					h.config.RejoinIfWiped = atBoot
					require.ErrorIs(t, call(t.Context(), h, id), errStartReached)
					_, listed := h.cluster.Member(id)
					assert.False(t, listed)
					assert.Equal(t, []observedStart{{mayWriteIt: true}}, h.starts)
				})
			})
		}
	}
	onBlankLogHost(t, func(t *testing.T, h *blankLogHost) {
		id := hideLog(h)
		start, err := h.joiner().Add(t.Context(), sealedURL)
		require.NoError(t, err)
		assert.NotEqual(t, id, start.MemberID)
	})
}

func TestAddAndReplaceDiscardBlankLogOfOtherClusterAndPlanKeepsIt(t *testing.T) {
	onBlankLogHost(t, func(t *testing.T, h *blankLogHost) {
		writeBlankLog(t, h.spec.dataDir(), 0xc1, 77)
		_, err := h.joiner().Plan(t.Context(), sealedURL)
		require.NoError(t, err)
		assert.EqualValues(t, 77, h.inLog())
		_, err = h.joiner().Add(t.Context(), sealedURL)
		require.NoError(t, err)
		assert.Equal(t, cluster.DataEmpty, kind(t, h.spec.dataDir()))
	})
	onBlankLogHost(t, func(t *testing.T, h *blankLogHost) {
		writeBlankLog(t, h.spec.dataDir(), 0xc1, 77)
		h.cluster.Kill(3)
		_, err := h.joiner().Replace(t.Context(), 3, sealedURL)
		require.ErrorIs(t, err, errStartReached)
		assert.Equal(t, []observedStart{{mayWriteIt: true}}, h.starts)
	})
}

func TestAbortAndUndoDeleteBlankLogAndArchiveNothing(t *testing.T) {
	for name, remove := range map[string]func(*blankLogHost){
		"Abort": func(h *blankLogHost) {
			h.crashAfterStart()
			require.NoError(h.t, h.joiner().Abort(h.t.Context(), sealedURL))
		},
		"undo": func(h *blankLogHost) {
			h.config.Start = func(_ context.Context, start member.StartSpec) error {
				writeBlankLog(h.t, h.spec.dataDir(), start.ClusterID, start.MemberID)
				return os.ErrPermission
			}
			_, err := h.joiner().Join(h.t.Context(), sealedURL)
			require.ErrorIs(h.t, err, os.ErrPermission)
		},
	} {
		t.Run(name, func(t *testing.T) {
			onBlankLogHost(t, func(t *testing.T, h *blankLogHost) {
				h.config.Observe = func(e member.Event) { assert.NotEqual(t, member.Archived, e.Kind) }
				remove(h)
				assert.Len(t, h.cluster.Members(), 3)
				assert.NoFileExists(t, h.path)
				assert.Equal(t, cluster.DataEmpty, kind(t, h.spec.dataDir()))
				assert.Equal(t, []string{"member"}, names(t, h.spec.DataDir))
			})
		})
	}
}

func TestLeaveTakesNoIDFromBlankLogAndHostJoinsAgainWithoutRejoin(t *testing.T) {
	onBlankLogHost(t, func(t *testing.T, h *blankLogHost) {
		id := h.crashAfterStart()
		require.ErrorIs(t, h.joiner().Leave(t.Context()), member.ErrNoMember)
		require.NoError(t, member.Leave(t.Context(), h.cluster, id, h.config))
		assert.NoFileExists(t, h.path)
		require.ErrorIs(t, startingCalls["Join"](t.Context(), h, 0), errStartReached)
		assert.Equal(t, []observedStart{{mayWriteIt: true}}, h.starts)
	})
}
