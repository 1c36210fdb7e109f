package member_test

import (
	"context"
	"encoding/json"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// unsealable is a host's file whose seal fails.
type unsealable struct{ fileOf }

func (unsealable) Seal(context.Context, cluster.Member, hostfile.Server) error { return assert.AnError }

func withUnsealableFile(url string) func(*member.Config) {
	return func(c *member.Config) { c.HostFile = unsealable{fileOf{url: url}} }
}

// serverStateOf returns the state in err, and checks that JSON keeps it.
func serverStateOf(t *testing.T, err error) member.ServerState {
	t.Helper()
	var failed, decoded *member.JoinError
	require.ErrorAs(t, err, &failed)
	text, err := json.Marshal(failed)
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(text, &decoded))
	assert.Equal(t, failed.Server, decoded.Server)
	return failed.Server
}

func TestFailedJoinOfServingVoterReportsThatItServes(t *testing.T) {
	for name, tc := range map[string]struct {
		down   bool
		change func(*member.Config)
	}{
		"running":              {change: func(*member.Config) {}},
		"running, no data dir": {change: unsetDataDir},
		"running, undo":        {change: func(c *member.Config) { c.OnFailure = member.Undo }},
		"started":              {down: true, change: func(*member.Config) {}},
	} {
		for _, steps := range []bool{false, true} {
			withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
				if tc.down {
					fake.Kill(2)
				}
				joiner := joinerAt(t, fake, "m2", peerURL(2), withUnsealableFile(peerURL(2)), tc.change)
				var did member.StepResult
				var err error
				for steps && err == nil && did.Did != member.DoDone {
					time.Sleep(did.After)
					did, err = joiner.Step(ctx, peerURL(2), did.Memory)
				}
				if !steps {
					_, err = joiner.Join(ctx, peerURL(2))
				}
				require.ErrorIs(t, err, assert.AnError, name)
				assert.Equal(t, member.ServerRunning, serverStateOf(t, err), name)
				assert.Len(t, fake.LiveVoters(), 3, name)
			})
		}
	}
}

func TestFailedCallReportsUnknownServerWithoutEvidenceThatItServes(t *testing.T) {
	for name, tc := range map[string]struct {
		fail func(*testing.T, *clustertest.Cluster) error
		want error
	}{
		"learner": {func(t *testing.T, fake *clustertest.Cluster) error {
			return joinWithin(t, fake, time.Minute, withUnsealableFile(newPeerURL), func(c *member.Config) { c.OnFailure = member.Keep })
		}, assert.AnError},
		"voter without a quorum": {func(t *testing.T, fake *clustertest.Cluster) error {
			fake.Kill(1)
			fake.Kill(3)
			return errorOf(joinerAt(t, fake, "m2", peerURL(2)).Join(timeLimit(t, time.Minute), peerURL(2)))
		}, cluster.ErrNoQuorum},
		"voter that serves on another host": {func(t *testing.T, fake *clustertest.Cluster) error {
			copied := func(c *member.Config) { c.DataDir = fake.Host(newPeerURL) }
			return errorOf(joinerAt(t, fake, "m2", peerURL(2), copied).Join(t.Context(), peerURL(2)))
		}, member.ErrDataLost},
		"promotion by ID": {func(t *testing.T, fake *clustertest.Cluster) error {
			return errorOf(learner.Promote(t.Context(), fake, 2, member.Config{HostFile: unsealable{fileOf{url: peerURL(2)}}}))
		}, assert.AnError},
		"replacement that ends with the removal of its own voter": {func(t *testing.T, fake *clustertest.Cluster) error {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			return errorOf(joinerAt(t, fake, "m2", peerURL(2), func(c *member.Config) {
				c.Rejoin = true
				c.Observe = func(e member.Event) {
					if e.Kind == member.Removed {
						cancel()
					}
				}
			}).Replace(ctx, 2, peerURL(2)))
		}, context.Canceled},
	} {
		t.Run(name, func(t *testing.T) {
			withVoters(t, 3, func(t *testing.T, _ context.Context, fake *clustertest.Cluster) {
				err := tc.fail(t, fake)
				require.ErrorIs(t, err, tc.want)
				assert.Equal(t, member.ServerUnknown, serverStateOf(t, err))
			})
		})
	}
}

// lockable is a data directory that reports the lock of its server.
type lockable struct{ *clustertest.Host }

func (d lockable) History(context.Context) (cluster.DataHistory, error) {
	return cluster.DataHistory{Locked: d.Running()}, nil
}

func TestFailedJoinReportsVoterThatHasLockedItsDataEvenIfItCannotServe(t *testing.T) {
	loseQuorum := func(fake *clustertest.Cluster) { fake.Kill(1); fake.Kill(3) }
	for name, tc := range map[string]struct {
		name, url string
		fault     func(*clustertest.Cluster)
		why       error
		want      member.ServerState
	}{
		"no quorum":      {"m2", peerURL(2), loseQuorum, cluster.ErrNoQuorum, member.ServerRunning},
		"no member list": {"m2", peerURL(2), func(f *clustertest.Cluster) { failEndpoints(f, rpctypes.ErrPermissionDenied) }, cluster.ErrDenied, member.ServerRunning},
		"learner":        {"new", newPeerURL, func(f *clustertest.Cluster) { f.Deny(clustertest.OpPromote, rpctypes.ErrPermissionDenied) }, cluster.ErrDenied, member.ServerUnknown},
		"lost promotion": {"new", newPeerURL, func(f *clustertest.Cluster) {
			f.FaultAll(clustertest.OpPromote, clustertest.Fault{Hang: true})
		}, context.DeadlineExceeded, member.ServerRunning},
	} {
		t.Run(name, func(t *testing.T) {
			withVoters(t, 3, func(t *testing.T, _ context.Context, fake *clustertest.Cluster) {
				tc.fault(fake)
				joiner := joinerAt(t, fake, tc.name, tc.url, func(c *member.Config) { c.DataDir, c.OnFailure = lockable{fake.Host(tc.url)}, member.Keep })
				_, err := joiner.Join(timeLimit(t, 30*time.Second), tc.url)
				require.ErrorIs(t, err, tc.why)
				require.True(t, fake.Host(tc.url).Running())
				assert.Equal(t, tc.want, serverStateOf(t, err))
			})
		})
	}
}

func TestFailedJoinReportsNoVoterIfLockedDataIsOfLearnerOrOtherCluster(t *testing.T) {
	for name, prepare := range map[string]func(*testing.T, *clustertest.Cluster) (why error){
		"learner without a member list": func(t *testing.T, fake *clustertest.Cluster) error {
			addStandby(t, fake, "new", newPeerURL)
			failEndpoints(fake, rpctypes.ErrPermissionDenied)
			return cluster.ErrDenied
		},
		"ID of a voter in another cluster": func(_ *testing.T, fake *clustertest.Cluster) error {
			fake.Host(newPeerURL).SetData(clustertest.ClusterID+1, 2)
			return member.ErrForeignData
		},
	} {
		withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
			why := prepare(t, fake)
			locked := func(c *member.Config) { c.DataDir = alwaysLocked{fake.Host(newPeerURL)} }
			_, err := joinerAt(t, fake, "new", newPeerURL, locked).Join(ctx, newPeerURL)
			require.ErrorIs(t, err, why, name)
			assert.Equal(t, member.ServerUnknown, serverStateOf(t, err), name)
		})
	}
}

type alwaysLocked struct{ member.DataDir }

func (alwaysLocked) History(context.Context) (cluster.DataHistory, error) {
	return cluster.DataHistory{Locked: true}, nil
}

// copiedDisk is the file of a host whose data no server has locked.
type copiedDisk struct{ unsealable }

func (copiedDisk) DataUnlocked() bool { return true }

func TestFailedJoinOnCopiedDiskDoesNotReportOriginalVoter(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		file := copiedDisk{unsealable: unsealable{fileOf{url: peerURL(2)}}}
		_, err := joinerAt(t, fake, "m2", peerURL(2), func(c *member.Config) { c.HostFile = file }).Join(ctx, peerURL(2))
		require.ErrorIs(t, err, assert.AnError)
		assert.Equal(t, member.ServerUnknown, serverStateOf(t, err))
	})
}

func TestFailedRestartReportsStateOfServerWhateverTheTextOfItsHook(t *testing.T) {
	misleading := errors.New("the registry serves, but lacks the image, and was still running at the last check")
	for name, tc := range map[string]struct {
		change func(*rollout, *member.Config)
		why    error
		want   member.ServerState
		text   string
	}{
		"another voter is down": {
			func(r *rollout, _ *member.Config) { r.Kill(3) },
			member.ErrQuorumAtRisk, member.ServerRunning, "was not restarted. Next",
		},
		"stop is refused": {
			func(_ *rollout, c *member.Config) {
				c.Stop = func(context.Context) error { return hostfile.ErrNotStopped }
			},
			member.ErrHook, member.ServerRunning, "was not restarted. Next",
		},
		"stop fails": {
			func(_ *rollout, c *member.Config) { c.Stop = func(context.Context) error { return misleading } },
			member.ErrHook, member.ServerUnknown, "may be down",
		},
		"stop fails beside locked data": {
			func(r *rollout, c *member.Config) {
				c.DataDir, c.Stop = lockable{r.HostOf(2)}, func(context.Context) error { return misleading }
			},
			member.ErrHook, member.ServerStopping, "was not restarted, but may stop later",
		},
		"stop has no effect": {
			func(_ *rollout, c *member.Config) { c.Stop = func(context.Context) error { return nil } },
			member.ErrHook, member.ServerStopping, "was not restarted, but may stop later",
		},
		"start fails": {
			func(_ *rollout, c *member.Config) {
				c.Start = func(context.Context, member.StartSpec) error { return misleading }
			},
			member.ErrHook, member.ServerUnknown, "may be down",
		},
		"seal fails": {
			func(_ *rollout, c *member.Config) { c.HostFile = unsealable{fileOf{url: "http://192.0.2.2:2380"}} },
			assert.AnError, member.ServerRunning, "was restarted, and keeps running",
		},
	} {
		withRollout(t, name, 3, func(t *testing.T, r *rollout) {
			r.change = func(_ cluster.ID, c *member.Config) { tc.change(r, c) }
			err := r.restart(timeLimit(t, 2*time.Minute), 2)
			require.ErrorIs(t, err, tc.why)
			assert.Equal(t, tc.want, serverStateOf(t, err))
			assert.ErrorContains(t, err, "This host's etcd "+tc.text)
		})
	}
}
