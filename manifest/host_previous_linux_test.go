package manifest

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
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
