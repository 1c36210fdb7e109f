package manifest

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

// restartWithFailingLog calls Restart with a Spec on which etcd exits. change makes further changes to that Spec.
func (h *supervisedHost) restartWithFailingLog(change func(*Spec)) error {
	spec := h.spec
	spec.Settings = map[string]string{"log-outputs": failingLog}
	change(&spec)
	config := spec.StaticPod(h.path)
	h.useHooks(config)
	h.config.ServerVersion = config.ServerVersion
	h.config.Exited = func(context.Context) *cluster.ExitError {
		if data, _ := h.bytes(); !strings.Contains(string(data), failingLog) {
			return nil
		}
		return &cluster.ExitError{Code: 1, Ended: time.Now()}
	}
	_, err := h.joiner().Restart(h.t.Context(), sealedURL)
	return err
}

func TestRestartReturnsToPreviousImageAndSettingsOfPod(t *testing.T) {
	onPodOfVoter(t, func(t *testing.T, h *supervisedHost) {
		before := read(t, h.path)
		err := h.restartWithFailingLog(func(s *Spec) { s.Pod.Image = "example.invalid/etcd:" + s.Version.String() })
		require.ErrorIs(t, err, member.ErrReverted)
		assert.ErrorContains(t, err, "runs with the previous settings again (log-outputs, the pod's image)")
		assert.Regexp(t, "etcd has not started with the new settings.*Next: .*if the cause was temporary, repeat the call", err)
		assert.Equal(t, before, read(t, h.path))
		assert.NoFileExists(t, untriedName(h.path))
		assert.NotContains(t, h.warned, "until you call Restart")
	})
}

func TestReturnSealsPreviousPodThatWasUnsealed(t *testing.T) {
	onSupervisedHost(t, StaticPod, func(t *testing.T, h *supervisedHost) {
		h.config.SkipSeal = true
		h.join(t.Context())
		h.addVoters(1)
		h.cluster.Host(sealedURL).SetVersion(h.spec.Version.String())
		h.config.SkipSeal = false
		require.ErrorIs(t, h.restartWithFailingLog(func(*Spec) {}), member.ErrReverted)
		now, err := h.load()
		require.NoError(t, err)
		assert.True(t, now.isSealed())
	})
}

// convertedData is in the format of the next release once the pod has named that release.
type convertedData struct {
	member.DataDir
	host *supervisedHost
	next version.Version
}

func (d convertedData) Format(context.Context) (cluster.DataFormat, error) {
	if now, _ := d.host.load(); now.spec.Version.SameMinor(d.next) {
		return cluster.DataFormat{Oldest: d.next}, nil
	}
	return cluster.DataFormat{}, nil
}

func TestRestartDeclinesReturnToImageThatCannotReadData(t *testing.T) {
	onPodOfVoter(t, func(t *testing.T, h *supervisedHost) {
		former, next := version.MustParse("3.6.16"), version.MustParse("3.7.5")
		h.spec.Version, h.spec.Pod.Image, h.config.ServerVersion = former, "example.invalid/etcd:3.6.16", former
		h.cluster.Host(sealedURL).SetVersion(former.String())
		h.useHooks(h.spec.StaticPod(h.path))
		_, err := h.joiner().Restart(t.Context(), sealedURL)
		require.NoError(t, err)

		h.config.DataDir = convertedData{h.config.DataDir, h, next}
		err = h.restartWithFailingLog(func(s *Spec) { s.Version, s.Pod.Image = next, "example.invalid/etcd:3.7.5" })
		require.Regexp(t, "no settings were taken back, because .*cannot read the data.*format of 3.7", err)
		assert.NotErrorIs(t, err, member.ErrReverted)
		assert.Contains(t, read(t, h.path), failingLog)
	})
}

// editByHand changes the pod's file, and waits until the supervisor runs it.
func (h *supervisedHost) editByHand(edit func(string) string) {
	require.NoError(h.t, os.WriteFile(h.path, []byte(edit(read(h.t, h.path))), 0o600))
	time.Sleep(time.Minute)
}

func withMaxWALs(pod string) string {
	return strings.Replace(pod, "- --name=", "- --max-wals=7\n    - --name=", 1)
}

// A manual recovery has left the setting in the running voter's file.
func TestReturnDeletesForceNewClusterAndKeepsOtherEditsOfPreviousFile(t *testing.T) {
	onPodOfVoter(t, func(t *testing.T, h *supervisedHost) {
		want := withMaxWALs(read(t, h.path))
		h.editByHand(func(string) string { return withForce(want) })
		err := h.restartWithFailingLog(func(*Spec) {})
		require.ErrorIs(t, err, member.ErrReverted)
		assert.ErrorContains(t, err, "previous settings again (log-outputs, max-wals)")
		assert.Equal(t, want, read(t, h.path))
	})
}

// mountSmallDisk mounts a small file system on dir. fill leaves it without a free block.
func mountSmallDisk(t *testing.T, dir string) (fill func()) {
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=64k"); err != nil {
		t.Skipf("mounting a file system is not permitted here: %v", err)
	}
	t.Cleanup(func() { assert.NoError(t, syscall.Unmount(dir, syscall.MNT_DETACH)) })
	return func() {
		assert.ErrorIs(t, os.WriteFile(filepath.Join(dir, ".filler"), make([]byte, 64<<10), 0o600), syscall.ENOSPC)
	}
}

// onSmallDisk is mountSmallDisk for the directory of the pod's file.
func (h *supervisedHost) onSmallDisk() (fill func()) {
	pod := read(h.t, h.path)
	fill = mountSmallDisk(h.t, filepath.Dir(h.path))
	require.NoError(h.t, os.WriteFile(h.path, []byte(pod), 0o600))
	return fill
}

var unseal = strings.NewReplacer("--initial-cluster=", "--initial-cluster=cp-1=http://10.0.0.11:2380,").Replace

func TestRestartOnFullDiskStartsUnchangedFile(t *testing.T) {
	changed := func(h *supervisedHost) member.Config {
		h.spec.Settings = map[string]string{"log-level": "warn"}
		return h.spec.StaticPod(h.path)
	}
	for name, prepare := range map[string]func(*supervisedHost) member.Config{
		"new settings": changed,
		"the file needs a copy": func(h *supervisedHost) member.Config {
			h.editByHand(withMaxWALs)
			return h.spec.StaticPod(h.path)
		},
		"an unsealed file": func(h *supervisedHost) member.Config {
			h.editByHand(unseal)
			return changed(h)
		},
	} {
		t.Run(name, func(t *testing.T) {
			onPodOfVoter(t, func(t *testing.T, h *supervisedHost) {
				fill := h.onSmallDisk()
				h.useHooks(prepare(h))
				before := read(t, h.path)
				fill()
				_, err := h.joiner().Restart(t.Context(), sealedURL)
				require.ErrorIs(t, err, member.ErrReverted)
				require.ErrorIs(t, err, syscall.ENOSPC)
				assert.ErrorContains(t, err, "runs with the previous settings again. ")
				assert.Equal(t, before, read(t, h.path))
				assert.NoFileExists(t, restartName(h.path), "the next join would apply the Spec")
				assert.Len(t, h.cluster.LiveVoters(), 3)
			})
		})
	}
}

// The operator's own edits are in effect, so this is no return to the previous settings.
func TestExistingUnitStartsWithoutItsEditOnFullDiskOnlyIfVoterHasData(t *testing.T) {
	for name, tc := range map[string]struct{ inRestart, hasData bool }{"Restart": {true, true}, "boot": {false, true}, "new voter": {}} {
		t.Run(name, func(t *testing.T) {
			spec, start, dir, commands := hookSpec(t), startOf(twoMembers), t.TempDir(), &systemctl{}
			fill := mountSmallDisk(t, dir)
			unit, text := dir+"/sample.service", "[Service]\nExecStart=/bin/etcd --name=cp-2 --data-dir="+spec.DataDir+"\n"
			require.NoError(t, os.WriteFile(unit, []byte(text), 0o600))
			if start.Restart = tc.hasData; tc.hasData {
				withData(t, spec)
			}
			config, err := ExistingUnit(t.Context(), unit, commands.run)
			require.NoError(t, err)
			fill()
			warned := warningsDuring(t, func(ctx context.Context) {
				err = config.Start(hostfile.With(ctx, func(c *hostfile.Call) { c.KeepsMember, c.InRestart = true, tc.inRestart }), start)
			})
			assert.Equal(t, text, read(t, unit))
			if !tc.hasData {
				require.ErrorIs(t, err, syscall.ENOSPC)
				assert.Empty(t, commands.takeCalls())
				return
			}
			require.NoError(t, err)
			assert.Regexp(t, "started without the edit of its files.*no space left", warned)
			assert.Contains(t, commands.takeCalls(), "systemctl start --no-block sample.service")
			assert.NoFileExists(t, restartName(unit))
		})
	}
}

func TestRestartWithoutChangeSucceedsOnFullDisk(t *testing.T) {
	onPodOfVoter(t, func(t *testing.T, h *supervisedHost) {
		h.onSmallDisk()()
		_, err := h.joiner().Restart(t.Context(), sealedURL)
		assert.NoError(t, err)
	})
}

func TestReturnSucceedsIfDiskHasFilledUpSinceFailedStart(t *testing.T) {
	onPodOfVoter(t, func(t *testing.T, h *supervisedHost) {
		fill, before := sync.OnceFunc(h.onSmallDisk()), read(t, h.path)
		h.config.Observe = func(e member.Event) {
			if e.Kind == member.Started {
				fill()
			}
		}
		require.ErrorIs(t, h.restartWithFailingLog(func(*Spec) {}), member.ErrReverted)
		assert.Equal(t, before, read(t, h.path))
	})
}
