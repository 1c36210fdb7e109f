package recovery_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

const (
	returned = "runs with the previous settings again"
	newCount = "7654321" // a working value of snapshot-count
)

func exits(s *manifest.Spec)   { s.Settings["log-outputs"] = missingLog }
func working(s *manifest.Spec) { s.Settings["snapshot-count"] = newCount }

// changed returns the config for a changed Spec. It accepts an outage.
func (h *host) changed(changes ...func(*manifest.Spec)) member.Config {
	spec := h.spec()
	for _, change := range changes {
		change(&spec)
	}
	config := h.config(spec)
	config.AcceptNoMargin, config.ReadWithin, config.Observe = true, 2*time.Second, kit.LogEvents(h.t)
	return config
}

func (h *host) restartWith(ctx context.Context, config member.Config) error {
	j, err := learner.NewJoiner(h.client(), h.name, config)
	if err == nil {
		_, err = j.Restart(ctx, h.address.PeerURL)
	}
	h.t.Log(h.name, "has restarted:", err)
	return err
}

func (h *host) apply(changes ...func(*manifest.Spec)) error {
	return h.restartWith(kit.Within(h.t, waitTimeout), h.changed(changes...))
}

func (h *host) settingsText() string {
	text, err := os.ReadFile(h.file)
	require.NoError(h.t, err)
	return string(text)
}

func (h *host) requireReturn(err error, file, pattern string) {
	h.t.Helper()
	require.ErrorIs(h.t, err, member.ErrReverted)
	require.Regexp(h.t, pattern, err)
	require.False(h.t, member.Retryable(err))
	var failed *member.JoinError
	require.ErrorAs(h.t, err, &failed)
	require.Equal(h.t, member.ServerRunning, failed.Server)
	require.Equal(h.t, file, h.settingsText())
	h.write(1, h)
}

// requireNoReturn requires an error without a return, and that the file has the text kept.
func (h *host) requireNoReturn(err error, pattern, kept string) {
	h.t.Helper()
	require.Regexp(h.t, pattern, err)
	require.NotErrorIs(h.t, err, member.ErrReverted)
	require.Contains(h.t, h.settingsText(), kept)
}

// occupyMetricsPort lets each start of etcd fail until release is called.
func (h *host) occupyMetricsPort() (release func()) {
	busy, err := net.Listen("tcp", strings.TrimPrefix(h.address.MetricsURL, "http://"))
	require.NoError(h.t, err)
	release = func() { _ = busy.Close() }
	h.t.Cleanup(release)
	return release
}

// onEvent returns config with an observer that also calls f at each event of that kind.
func onEvent(config member.Config, kind member.Kind, f func()) member.Config {
	log := config.Observe
	config.Observe = func(e member.Event) {
		log(e)
		if e.Kind == kind {
			f()
		}
	}
	return config
}

func TestRestartOnBothOfTwoVotersTakesFailedSettingsBack(t *testing.T) {
	t.Parallel()
	s := newSite(t, toolsRelease, "", 2)
	files := []string{s.hosts[0].settingsText(), s.hosts[1].settingsText()}
	errs := make([]error, 2)
	inParallel(s.hosts, func(h *host) {
		if err := h.apply(exits); h == s.hosts[0] {
			errs[0] = err
		} else {
			errs[1] = err
		}
	})
	for i, h := range s.hosts {
		h.requireReturn(errs[i], files[i], "etcd exited.*"+returned+` \(log-outputs\)\. Next: .*correct or revert the settings on all hosts`)
		assert.EqualValues(t, "Reverted", member.ReasonOf(errs[i]))
		assert.NotContains(t, errs[i].Error(), "cancel the waiting calls")
	}
}

func TestOnlyVoterReturnsToPreviousSettings(t *testing.T) {
	t.Parallel()
	h := newSite(t, toolsRelease, "", 1).hosts[0]
	file := h.settingsText()

	t.Log("the error names a restriction that the return drops")
	err := h.apply(exits, func(s *manifest.Spec) { s.Settings["peer-cert-allowed-cn"] = "peer" })
	h.requireReturn(err, file, `\(log-outputs, peer-cert-allowed-cn\), which admit clients that the new ones keep out \(peer-cert-allowed-cn\)`)

	t.Log("a program then makes its own second Restart with the previous settings")
	require.NoError(t, h.apply())

	t.Log("the caller's supervisor launches no server")
	spec := h.spec()
	working(&spec)
	config := spec.ConfigFile(h.file, func(ctx context.Context, _ bool) error {
		if strings.Contains(h.settingsText(), newCount) {
			return os.ErrInvalid
		}
		return h.process.Start(ctx, "--config-file="+h.file)
	}, h.process.Stop)
	config.Exited, config.AcceptNoMargin = h.process.Exited, true
	err = h.restartWith(kit.Within(t, waitTimeout), config)
	h.requireReturn(err, file, "the Start hook failed.*"+returned)

	t.Log("a boot with the failed Spec keeps the previous file")
	h.stop()
	h.settings = map[string]string{"log-outputs": missingLog}
	require.NoError(t, h.join())
	require.Equal(t, file, h.settingsText())
}

func TestRestartCommandTakesFailedFlagsBack(t *testing.T) {
	t.Parallel()
	h := newSite(t, toolsRelease, "", 1).hosts[0]
	file := h.settingsText()
	h.settings = map[string]string{"log-outputs": missingLog}
	h.expect(1, "etcd exited.*"+returned+".*log-outputs", []string{"restart", h.name, h.address.PeerURL, "--accept-no-margin"})
	require.Equal(t, file, h.settingsText())
	h.write(1, h)
}

func TestReturnReportsThatBinaryWasReplaced(t *testing.T) {
	t.Parallel()
	h := newSite(t, "3.6.18", "", 1).hosts[0]
	file := h.settingsText()
	h.process.Program = etcdtest.Binary(t, toolsRelease)
	err := h.apply(exits, func(s *manifest.Spec) { s.Version = version.MustParse(toolsRelease) })
	h.requireReturn(err, file, "but with the installed etcd "+toolsRelease+" instead of 3.6.18")
}

func TestRestartKeepsNewFileWithSkipRevertOrIfVoterWasDown(t *testing.T) {
	t.Parallel()
	h := newSite(t, toolsRelease, "", 1).hosts[0]
	config := h.changed(exits)
	config.SkipRevert = true
	h.requireNoReturn(h.restartWith(kit.Within(t, waitTimeout), config), "etcd exited.*etcd may be down. Next", missingLog)

	require.NoError(t, h.apply())
	h.stop()
	h.requireNoReturn(h.apply(exits), "etcd exited.*etcd may be down. Next", missingLog)
}

// The previous directory would lack every write that the new server has acknowledged.
func TestRestartDeclinesReturnToOtherWALDirectory(t *testing.T) {
	t.Parallel()
	h := (&site{t: t, release: toolsRelease, ports: etcdtest.Start(t, 0)}).addHost()
	h.walDir = h.dir + "-first/wal"
	require.NoError(t, h.found(nil))
	require.NoError(t, exec.Command("cp", "-a", h.dir+"-first", h.dir+"-second").Run())
	h.walDir = h.dir + "-second/wal"
	h.requireNoReturn(h.apply(exits), "may be down; no settings were taken back, because .*another data or WAL directory", h.walDir)
}

func TestRestartDeclinesReturnToOtherPeerURL(t *testing.T) {
	t.Parallel()
	h := newSite(t, toolsRelease, "", 1).hosts[0]
	h.address.PeerURL = h.newAddress().PeerURL
	_, err := h.dial(h).MemberUpdate(kit.Within(t, waitTimeout), uint64(h.data().MemberID), []string{h.address.PeerURL})
	require.NoError(t, err)
	h.requireNoReturn(h.apply(exits), "may be down; no settings were taken back, because .*another peer URL", h.address.PeerURL)
}

// Another program takes a port that only the previous settings need.
func TestRestartDeclinesReturnToFilesThatFailChecksOfHost(t *testing.T) {
	t.Parallel()
	h := newSite(t, toolsRelease, "", 1).hosts[0]
	other := h.newAddress().MetricsURL
	config := h.changed(exits, func(s *manifest.Spec) { s.MetricsURLs = []string{other} })
	err := h.restartWith(kit.Within(t, waitTimeout), onEvent(config, member.Stopped, func() { h.occupyMetricsPort() }))
	h.requireNoReturn(err, "no settings were taken back, because the previous ones cannot be started: .*address already in use", missingLog)
}

// The first start meets a busy port, and the supervisor's second start works.
func TestReturnSparesServerThatRunsAgainAfterItsExit(t *testing.T) {
	t.Parallel()
	h := newSite(t, toolsRelease, "", 1).hosts[0]
	var release func()
	config := onEvent(h.changed(working), member.Stopped, func() { release = h.occupyMetricsPort() })
	config = onEvent(config, member.Warned, func() {
		if release != nil && h.process.Exited(t.Context()) != nil {
			release()
			require.NoError(t, h.process.Start(t.Context(), "--config-file="+h.file))
			h.write(1, h)
		}
	})
	h.requireNoReturn(h.restartWith(kit.Within(t, waitTimeout), config), "(?i)no settings were taken back, because .*runs again with the new", newCount)
	h.write(1, h)
}

func TestRestartKeepsNewSettingsIfWrapperFailsAfterLaunch(t *testing.T) {
	t.Parallel()
	h := newSite(t, toolsRelease, "", 1).hosts[0]
	config := h.changed(working)
	start := config.Start
	config.Start = func(ctx context.Context, s member.StartSpec) error { return errors.Join(start(ctx, s), os.ErrInvalid) }
	h.requireNoReturn(h.restartWith(kit.Within(t, waitTimeout), config), "the Start hook failed", newCount)
	h.write(1, h)
}

// The start holds the database for longer than StallTimeout, as with a large one on a cold disk.
func TestRestartKeepsNewSettingsAfterSlowStart(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("flock"); err != nil {
		t.Skip("the test needs the program flock")
	}
	h := newSite(t, toolsRelease, "", 1).hosts[0]
	script := fmt.Sprintf("#!/bin/sh\nflock %s/member/snap/db sleep 8\nexec %s \"$@\"\n", h.dir, h.process.Program)
	h.process.Program = filepath.Join(t.TempDir(), "etcd")
	require.NoError(t, os.WriteFile(h.process.Program, []byte(script), 0o700))
	config := h.changed(working)
	config.StallTimeout = 5 * time.Second
	require.NotErrorIs(t, h.restartWith(kit.Within(t, waitTimeout), config), member.ErrReverted)
	h.write(1, h)
	require.Contains(t, h.settingsText(), newCount)
}

func TestRestartKeepsNewSettingsIfOtherOfTwoVotersFails(t *testing.T) {
	t.Parallel()
	s := newSite(t, toolsRelease, "", 2)
	h, other := s.hosts[0], s.hosts[1]
	config := onEvent(h.changed(working), member.Stopped, other.stop)
	config.StallTimeout = 10 * time.Second
	h.requireNoReturn(h.restartWith(kit.Within(t, waitTimeout), config), "was restarted, and keeps running", newCount)
	require.NoError(t, other.join())
	s.requireHealthy()
}

// The new settings have worked, although their call was cancelled. A later boot meets a busy port.
func TestFailedBootTakesBackNoSettingsOfCancelledRestart(t *testing.T) {
	t.Parallel()
	h := newSite(t, toolsRelease, "", 1).hosts[0]
	h.settings = map[string]string{"snapshot-count": newCount}
	ctx, cancel := context.WithCancel(kit.Within(t, waitTimeout))
	defer cancel()
	require.ErrorIs(t, h.restartWith(ctx, onEvent(h.changed(), member.Started, cancel)), context.Canceled)
	h.write(1, h)

	h.stop()
	release := h.occupyMetricsPort()
	h.requireNoReturn(h.join(), "address already in use", newCount)
	release()
	require.NoError(t, h.join())
	h.requireKeys(h)
}
