package manifest_test

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// A sealedHost joins with the whole config of a pod. Its kubelet reads the file only in the Start hook, so a join
// succeeds only if the first pod is sealed.
type sealedHost struct {
	*host
	beforeRun func() // runs between the ready-made Start hook and etcd; may be nil
	firstPod  string
}

func newSealedHost(t *testing.T, c *etcdtest.Cluster, r kit.Release) *sealedHost {
	h := &sealedHost{host: newHost(t, c, r, form{name: "sealed pod", hook: staticPodHook, boot: bootPod})}
	require.NoError(t, os.MkdirAll(h.Dir, 0o700))
	return h
}

func (h *sealedHost) join() error {
	config := h.spec.StaticPod(h.file)
	write, hide := config.Start, config.Stop
	config.Start = h.kubelet(func(ctx context.Context, start member.StartSpec) error {
		if err := write(ctx, start); err != nil {
			return err
		}
		if h.start = start; h.firstPod == "" {
			h.firstPod = h.read()
		}
		if h.beforeRun != nil {
			h.beforeRun()
		}
		return nil
	})
	config.Stop = func(ctx context.Context) error {
		if h.process.running() {
			h.process.stop()
		}
		return hide(ctx)
	}
	config.Exited = func(context.Context) *cluster.ExitError {
		if h.process == nil {
			return nil
		}
		return h.process.exit()
	}
	config.AcceptHazards = []string{"inconsistent-index"} // this etcd bug affects 3.5.0 after a crash
	config.Observe = kit.LogEvents(h.t)
	j, err := learner.NewJoiner(kit.NewClient(h.cluster), h.Name, config)
	require.NoError(h.t, err)
	_, err = j.Join(kit.Within(h.t, 2*time.Minute), h.PeerURL)
	return err
}

func (h *sealedHost) startedSealed() bool {
	return strings.Contains(h.firstPod, "--initial-cluster="+h.Name+"="+h.PeerURL+"\n")
}

// startSending starts a cluster with TLS whose leader sends a new member its "log" or a "snapshot".
func startSending(t *testing.T, release, source string) *etcdtest.Cluster {
	shortLog, index := kit.SnapshotSettings(release)
	c := etcdtest.Start(t, 2, etcdtest.WithVersion(release), etcdtest.WithTLS(), shortLog)
	if source == "snapshot" {
		c.PutIndex(index)
	}
	return c
}

func TestPodOfEachReleaseStartsSealedOnBlankLogAndExitsAfterWipe(t *testing.T) {
	level.Need(t, level.Medium)
	for _, r := range kit.RepeatedReleases(t) {
		for _, source := range []string{"log", "snapshot"} {
			t.Run(r.Name+" from "+source, func(t *testing.T) {
				kit.SkipUnlessBuilt(t, r.Name)
				t.Parallel()
				h := newSealedHost(t, startSending(t, r.Name, source), r)
				require.NoError(t, h.join())
				require.True(t, h.startedSealed(), h.firstPod)
				assert.Equal(t, h.firstPod, h.read())
				h.assertServesAs(h.start.MemberID)

				h.process.kill()
				require.NoError(t, h.run(false))
				h.assertServesAs(h.start.MemberID)

				h.stop()
				require.NoError(t, os.RemoveAll(filepath.Join(h.Dir, "member")))
				require.NoError(t, h.run(false))
				assert.ErrorContains(t, h.waitExit(), "cannot fetch cluster info from peer urls")
			})
		}
	}
}

func TestPodThatEtcdWouldNotAdmitExitsWithEtcdsOwnErrorAndLeavesNoLog(t *testing.T) {
	level.Need(t, level.Medium)
	for name, tc := range map[string]struct {
		spoil  func(*sealedHost)
		sealed bool
		output string
	}{
		"a name that no voter has": {
			spoil:  func(h *sealedHost) { h.spec.Settings["peer-cert-allowed-cn"] = "other" },
			output: "cannot fetch cluster info from peer urls",
		},
		"no room for a learner": {
			spoil:  func(h *sealedHost) { h.spec.Settings["max-learners"] = "0" },
			output: "too many learner members",
		},
		"an unusable log file": {
			spoil:  func(h *sealedHost) { h.spec.Settings["log-outputs"] = filepath.Join(h.Dir, "missing", "etcd.log") },
			sealed: true,
			output: "no such file or directory",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newSealedHost(t, etcdtest.Start(t, 1, etcdtest.WithTLS()), kit.Release{Name: kit.NewestRelease})
			tc.spoil(h)
			var exit *cluster.ExitError
			require.ErrorAs(t, h.join(), &exit)
			assert.Contains(t, h.process.output(), tc.output)
			assert.Equal(t, tc.sealed, h.startedSealed())
			assert.NoDirExists(t, filepath.Join(h.Dir, "member", "wal"))
			archives, _ := filepath.Glob(filepath.Join(h.Dir, "*archived*"))
			assert.Empty(t, archives)
		})
	}
}

// Only the running server can show that the tag is wrong.
func TestOlderReleaseThanItsImageTagExitsOnBlankLogBeforePromotion(t *testing.T) {
	level.Need(t, level.Large)
	for tag, release := range map[string]string{"3.5.37": "3.4.13", "3.6.18": "3.5.37", kit.NewestRelease: "3.6.18"} {
		for _, source := range []string{"log", "snapshot"} {
			t.Run(release+" from "+source, func(t *testing.T) {
				t.Parallel()
				h := newSealedHost(t, startSending(t, tag, source), kit.Release{Name: tag})
				h.spec.Without = []string{"initial-corrupt-check", "watch-progress-notify-interval"} // their flags differ between the releases
				binary := etcdtest.Binary(t, release)
				h.form.boot = func(h *host) (*exec.Cmd, error) {
					cmd, err := bootPod(h)
					if err == nil {
						cmd.Path = binary
					}
					return cmd, err
				}
				var exit *cluster.ExitError
				require.ErrorAs(t, h.join(), &exit)
				assert.True(t, h.startedSealed())
				assert.Regexp(t, "invalid downgrade|cannot be downgraded", exit.Output)
				listed := kit.MemberOf(t, h.cluster, h.Server) // the undo keeps a learner that has published its name
				assert.True(t, listed == nil || listed.IsLearner)
			})
		}
	}
}

func TestJoinStartsNoVoterOnCopyOfItsBlankLog(t *testing.T) {
	level.Need(t, level.Medium)
	c := etcdtest.Start(t, 2)
	h := newSealedHost(t, c, kit.Release{Name: kit.NewestRelease})
	data, leftover := filepath.Join(h.Dir, "member"), t.TempDir()
	h.beforeRun = func() { require.NoError(t, os.CopyFS(leftover, os.DirFS(data))) }
	require.NoError(t, h.join())
	h.stop()
	require.NoError(t, os.RemoveAll(data))
	require.NoError(t, os.CopyFS(data, os.DirFS(leftover)))
	h.beforeRun = func() { t.Error("the Start hook has succeeded") }
	assert.ErrorIs(t, h.join(), member.ErrDataLost)

	t.Log("The kubelet starts etcd on that copy, which adds a database.")
	require.NoError(t, h.run(false))
	assert.ErrorContains(t, h.waitExit(), "is out of range")
	assert.ErrorIs(t, h.join(), member.ErrDataLost)
}
