package manifest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/manifest/internal/access"
	"github.com/etcdjoin/etcdjoin/member"
)

// enable links these units of the folder etc, as "systemctl enable" does.
func (h *deployedHost) enable(units ...string) {
	require.NoError(h.t, os.MkdirAll(h.at("etc/multi-user.target.wants"), 0o700))
	for _, unit := range units {
		require.NoError(h.t, os.Symlink(h.at("etc/"+unit), h.at("etc/multi-user.target.wants/"+unit)))
	}
}

const alsoStartsEtcd = "etcd3.service also starts etcd on this data"

func TestStoppedVoterStartsFromEnabledUnitWithOtherName(t *testing.T) {
	onDeployedHost(t, deployments["unit with other name"], func(h *deployedHost) {
		h.enable("etcd3.service")
		var commands systemctl
		h.change = func(c *member.Config) {
			start := h.spec.Systemd(h.at(hooksUnit), commands.run).Start
			c.Start = func(ctx context.Context, s member.StartSpec) error { defer h.startEtcd(); return start(ctx, s) }
		}
		err := h.call("boot", "Systemd")
		require.ErrorIs(t, err, member.ErrHook)
		assert.Regexp(t, alsoStartsEtcd+", and is not sealed.*manifest.ExistingUnit", err.Error())
		assert.Equal(t, []string{"systemctl start --no-block etcd3.service"}, commands.calls)
		assert.NoFileExists(t, h.at(hooksUnit))
		assert.NoFileExists(t, h.at(hooksEnvFile))

		h.change = nil
		assert.ErrorContains(t, h.call("restart", "Systemd"), alsoStartsEtcd)
		assert.NoError(t, h.call("boot", "ExistingUnit"), "the hint works")
		assert.Regexp(t, `etcd.service does not exist, and the enabled unit .*etcd3.service starts etcd on this data\. [^.]*\. Next: name that unit`,
			h.call("join", "Systemd"))
	})
}

func TestStoppedVoterIsNotStartedFromUnitWithOtherNameThatForcesNewCluster(t *testing.T) {
	onDeployedHost(t, deployments["unit with other name"], func(h *deployedHost) {
		h.enable("etcd3.service")
		require.NoError(t, os.Mkdir(h.at("etc/etcd3.service.d"), 0o700))
		require.NoError(t, os.WriteFile(h.at("etc/etcd3.service.d/a.conf"), []byte("[Service]\nEnvironment="+forceVariable), 0o600))
		var commands systemctl
		h.change = func(c *member.Config) { c.Start = h.spec.Systemd(h.at(hooksUnit), commands.run).Start }
		require.ErrorContains(t, h.call("boot", "Systemd"), "etcd3.service sets force-new-cluster")
		assert.Empty(t, commands.calls)
	})
}

func TestSealOfUnusedCopyOfUnitFails(t *testing.T) {
	d := unitDeployment(hooksUnit, installedUnit("", installedFlags), "", "etc/etcd3.service", installedUnit("", installedFlags))
	onDeployedHost(t, d, func(h *deployedHost) {
		h.enable("etcd3.service")
		assert.ErrorContains(t, h.call("join", "ExistingUnit"), alsoStartsEtcd+", and is not sealed")
	})
}

func TestVoterWithTwoEnabledUnitsStartsFromUnitOfHooks(t *testing.T) {
	d := unitDeployment(hooksUnit, installedUnit("", installedFlags), "", "etc/etcd3.service", installedUnit("", installedFlags))
	onDeployedHost(t, d, func(h *deployedHost) {
		h.enable("etcd.service", "etcd3.service")
		var commands systemctl
		config, err := ExistingUnit(h.t.Context(), h.at(hooksUnit), commands.run)
		require.NoError(t, err)
		start := startAlone(cluster.Member{ID: voter.MemberID, Name: "cp-2", PeerURLs: []string{ownInstalledURL}})
		start.Restart = true
		require.NoError(t, config.Start(h.t.Context(), start))
		assert.Contains(t, commands.calls, "systemctl enable etcd.service")
		assert.ErrorContains(t, config.MayAdd(h.t.Context(), cluster.Member{Name: "cp-2", PeerURLs: start.PeerURLs}), alsoStartsEtcd)
	})
}

func TestOtherUnitIsIgnoredUnlessItStartsEtcdOnSameDataAtBoot(t *testing.T) {
	own := installedUnit("", installedFlags)
	for name, tc := range map[string]struct {
		unit    string
		enabled bool
	}{
		"disabled copy":  {own, false},
		"second cluster": {strings.ReplaceAll(own, "DIR/data", "DIR/events"), true},
		"backup script":  {"[Service]\nEnvironment=ETCD_DATA_DIR=DIR/data\nExecStart=/missing/etcd-backup.sh\n", true},
		"other program":  {"[Service]\nExecStart=/missing/sshd\n", true},
	} {
		onDeployedHost(t, unitDeployment(hooksUnit, own, "", "etc/etcd3.service", tc.unit), func(h *deployedHost) {
			h.enable("etcd.service")
			if tc.enabled {
				h.enable("etcd3.service")
			}
			assert.NoError(t, h.call("boot", "ExistingUnit"), name)
			assert.NoError(t, h.call("restart", "ExistingUnit"), name)
		})
	}
}

func TestHooksWarnOfMissingProgramOnlyWithDefaultRunner(t *testing.T) {
	warningsOf := func(config member.Config) string {
		return warningsDuring(t, func(ctx context.Context) { require.NoError(t, config.MayAdd(ctx, joiner)) })
	}
	spec, rendered := hookSpec(t), filepath.Join(t.TempDir(), "sample.service")
	unit := unitWithFiles(t, map[string]string{"sample.service": "[Service]\nExecStart=DIR/etcd --data-dir=DIR/data\n"})
	spec.Unit.Program = filepath.Join(filepath.Dir(unit), "etcd")
	existing := func(run Runner) member.Config {
		config, err := ExistingUnit(t.Context(), unit, run)
		require.NoError(t, err)
		return config
	}
	own := (&systemctl{}).run

	assert.Regexp(t, "systemd may be unable to start etcd: .*no such file", warningsOf(spec.Systemd(rendered, nil)))
	assert.Regexp(t, "cannot check the release of etcd: .*no such file", warningsOf(existing(nil)))
	assert.NotContains(t, warningsOf(spec.Systemd(rendered, own)), spec.Unit.Program)
	assert.NotContains(t, warningsOf(existing(own)), spec.Unit.Program)

	require.NoError(t, os.Symlink("/bin/false", spec.Unit.Program))
	assert.Regexp(t, "cannot check the release of etcd: .*exit status 1", warningsOf(existing(own)), "a program that fails")
	spec.Unit.User = "missing-user"
	assert.Contains(t, warningsOf(spec.Systemd(rendered, own)), "this host has no user missing-user")
}

// An upgrade has deleted the old program while its server ran.
func TestReturnToUnitIsRefusedIfOnlyPreviousProgramIsMissing(t *testing.T) {
	spec, unit := hookSpec(t), filepath.Join(t.TempDir(), "sample.service")
	oldProgram, newProgram := filepath.Join(t.TempDir(), "etcd"), filepath.Join(t.TempDir(), "etcd")
	spec.Unit.Program = oldProgram
	withData(t, spec)
	start := startOf(twoMembers)
	require.NoError(t, spec.Systemd(unit, new(systemctl).run).Start(t.Context(), start))
	spec.Unit.Program = newProgram
	file := spec.Systemd(unit, nil).HostFile.(*hostFile)
	previous := file.Remember(t.Context(), hostfile.StartSpec(start), false)
	ctx := hostfile.With(t.Context(), func(c *hostfile.Call) { c.InRestart, c.Previous = true, previous })
	check := func() error { return file.CheckRestart(ctx, hostfile.StartSpec(start), false) }

	assert.NoError(t, check(), "this program may see neither")
	require.NoError(t, os.Symlink("/bin/false", newProgram))
	assert.ErrorContains(t, check(), oldProgram)
	require.NoError(t, os.Symlink("/bin/false", oldProgram))
	assert.NoError(t, check())
}

func TestRestartIsRefusedOnlyIfUserOfUnitCertainlyCannotReadKey(t *testing.T) {
	files, otherUser := selfSignedFiles(t, "127.0.0.1", time.Hour), os.Getuid()+1
	if access.CheckRead(files.KeyFile, otherUser) == nil {
		t.Skip("the mode of a file is no evidence in the temporary directory")
	}
	m := cluster.Member{ID: 2, Name: "m2", PeerURLs: []string{"https://127.0.0.1:1"}}
	flags := fmt.Sprintf("DIR/etcd --name=m2 --data-dir=DIR/data --listen-peer-urls=%s --initial-advertise-peer-urls=%[1]s --peer-cert-file=%s --peer-key-file=%s",
		m.PeerURLs[0], files.CertFile, files.KeyFile)
	for name, tc := range map[string]struct {
		option           string
		stopped, refuses bool
	}{
		"other user":      {refuses: true},
		"state elsewhere": {option: "StateDirectory=etcd", refuses: true},
		"stopped":         {stopped: true},
		"root":            {option: "User=root"},
		"owner":           {option: fmt.Sprint("User=", os.Getuid())},
		"unknown user":    {option: "User=from-a-directory-service"},
		"capability":      {option: "AmbientCapabilities=CAP_DAC_READ_SEARCH"},
		"ExecStartPre":    {option: "ExecStartPre=+/bin/true"},
		"credential":      {option: "LoadCredential=key:/key"},
		"prefix":          {option: "ExecStart=\nExecStart=!" + flags},
	} {
		unit := unitWithFiles(t, map[string]string{"etcd": "", "sample.service": fmt.Sprintf("[Service]\nUser=%d\nExecStart=%s\n%s\n", otherUser, flags, tc.option)})
		require.NoError(t, os.Chmod(filepath.Join(filepath.Dir(unit), "etcd"), 0o700))
		config, err := ExistingUnit(t.Context(), unit, (&systemctl{}).run)
		require.NoError(t, err)
		ctx := hostfile.With(asCommand(beforeRemovalOf(t.Context(), m)), func(c *hostfile.Call) { c.InRestart = true })
		if err := config.HostFile.CheckRestart(ctx, hostfile.StartSpec(startAlone(m)), !tc.stopped); tc.refuses {
			assert.ErrorContains(t, err, "cannot read the key "+files.KeyFile, name)
		} else {
			assert.NoError(t, err, name)
		}
	}
}

const debugVariable = "ETCD_LOG_LEVEL=debug\n"

// unitWithEnvironmentFile returns a unit with this option in its third line, and the path of DIR/sub/etcd.env.
// DIR becomes the working directory, in which a relative path would find that file.
func unitWithEnvironmentFile(t *testing.T, option string) (unit, file string) {
	unit = unitWithFiles(t, map[string]string{
		"sample.service": "[Service]\nEnvironment=ETCD_DATA_DIR=DIR/data\nEnvironmentFile=" + option + "\nExecStart=DIR/etcd\n",
		"sub/etcd.env":   debugVariable,
	})
	t.Chdir(filepath.Dir(unit))
	return unit, filepath.Join(filepath.Dir(unit), "sub/etcd.env")
}

func TestEnvironmentFileThatSystemdIgnoresIsReportedAndNeitherReadNorWritten(t *testing.T) {
	for option, refusesAdd := range map[string]bool{
		`"DIR/sub/etcd.env"`:      true,
		`'DIR/sub/etcd.env'`:      true,
		`"-DIR/sub/etcd.env"`:     true,
		"sub/etcd.env":            true,
		`-"DIR/sub/etcd.env"`:     false,
		"-sub/etcd.env":           false,
		"DIR/sub/../sub/etcd.env": false,
	} {
		t.Run(option, func(t *testing.T) {
			unit, file := unitWithEnvironmentFile(t, option)
			reading, err := ReadUnit(os.DirFS("/"), unit)
			require.NoError(t, err)
			require.Len(t, reading.Unplaced, 1)
			assert.Equal(t, ignoredByPath, reading.Unplaced[0].Why)
			assert.Equal(t, 3, reading.Unplaced[0].Line)
			assert.Empty(t, reading.Spec.Unit.EnvironmentFile)
			assert.Empty(t, reading.Spec.Settings["log-level"])

			config, err := ExistingUnit(t.Context(), unit, new(systemctl).run)
			require.NoError(t, err)
			assertMismatch(t, config, ignoredByPath, refusesAdd) // also starts the member
			assert.Contains(t, read(t, unit), twoMembers)
			assert.Equal(t, debugVariable, read(t, file))
		})
	}
}

func TestEnvironmentFileThatSystemdReadsGetsSettingsWithoutWarning(t *testing.T) {
	for _, option := range []string{
		"DIR/sub/etcd.env",
		"-DIR/sub/./etcd.env",
		"DIR/sub/etcd.env\nEnvironmentFile=-DIR/sub/a..b",
		"DIR/sub/etcd.env\nEnvironmentFile=-%E/missing/%N\nEnvironmentFile=-%S/missing",
	} {
		unit, file := unitWithEnvironmentFile(t, option)
		config, err := ExistingUnit(t.Context(), unit, new(systemctl).run)
		require.NoError(t, err)
		warned := warningsDuring(t, func(ctx context.Context) {
			require.NoError(t, config.MayAdd(ctx, joiner), option)
			require.NoError(t, config.Start(ctx, startOf(twoMembers)), option)
		})
		assert.NotContains(t, warned, "EnvironmentFile=", option)
		assert.Contains(t, read(t, file), twoMembers, option)
	}
}

func TestIgnoredEnvironmentFileInDropInOfRenderedUnitCausesWarning(t *testing.T) {
	unit := unitWithFiles(t, map[string]string{"sample.service.d/tls.conf": "[Service]\nEnvironmentFile=\"DIR/tls.env\"\n", "tls.env": ""})
	config := hookSpec(t).Systemd(unit, new(systemctl).run)
	assert.Contains(t, warningsDuring(t, func(ctx context.Context) { require.NoError(t, config.MayAdd(ctx, joiner)) }), ignoredByPath)
}

// restartUnitWithOnly calls both hooks as Restart does, with a changed Spec. It requires that they run exactly the
// commands that a sudo rule allows, and returns their warnings. show is a script in place of "systemctl show".
func restartUnitWithOnly(t *testing.T, show string, allowed ...string) string {
	programs := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(programs, "systemctl"), []byte("#!/bin/sh\n"+show), 0o700))
	t.Setenv("PATH", programs)
	spec, start, unit := hookSpec(t), startOf(twoMembers), filepath.Join(t.TempDir(), "etcd.service")
	require.NoError(t, spec.Systemd(unit, (&systemctl{}).run).Start(t.Context(), start))
	var ran []string
	spec.Settings = map[string]string{"log-level": "warn"}
	config := spec.Systemd(unit, func(_ context.Context, _ string, args ...string) error {
		command := strings.Join(args, " ")
		if !slices.Contains(allowed, command) {
			return errors.New("sudo: a password is required")
		}
		ran = append(ran, command)
		return nil
	})
	return warningsDuring(t, func(ctx context.Context) {
		ctx = hostfile.With(ctx, func(c *hostfile.Call) { c.InRestart = true })
		require.NoError(t, config.Stop(ctx))
		require.NoError(t, config.Start(ctx, start))
		assert.Equal(t, allowed, ran)
	})
}

// docs/reference/hostfiles.md gives these commands. A Runner may rely on the verb being first, and the unit last.
func TestRestartOfUnitRunsDocumentedCommands(t *testing.T) {
	warnings := restartUnitWithOnly(t, "exit 1", "stop --job-mode=ignore-requirements etcd.service", "daemon-reload", "enable etcd.service",
		"try-restart --no-block --job-mode=ignore-requirements etcd.service", "start --no-block etcd.service")
	assert.NotContains(t, warnings, "sudo")
}

func TestRestartOfUnitWarnsIfRunnerAllowsOnlyPlainCommands(t *testing.T) {
	warnings := restartUnitWithOnly(t, "exit 1", "stop etcd.service", "daemon-reload", "enable etcd.service", "restart --no-block etcd.service")
	assert.Contains(t, warnings, "the units that require etcd are stopped too")
	assert.Contains(t, warnings, "try-restart failed")
}

func TestRestartStopsStartingUnitAgainAndRenewsOnlyHarmlessParts(t *testing.T) {
	const show = `echo SubState=exited
wanted="refused.service disk.mount undoes.service bound.service running.service idle.service"
case $4 in
etcd.service) printf '%s\n' ActiveState=activating Requires=prepare.service "Wants=$wanted" "ConsistsOf=$wanted prepare.service unwanted.service" ;;
undoes.service) echo ExecStop=umount ;;
bound.service) echo BoundBy=app.service ;;
running.service) echo SubState=running ;;
idle.service) echo SubState=dead ;;
esac`
	const stop = "stop --job-mode=ignore-requirements etcd.service"
	warnings := restartUnitWithOnly(t, show, stop, "daemon-reload", "enable etcd.service", stop,
		"stop --no-block --job-mode=ignore-dependencies prepare.service",
		"try-restart --no-block --job-mode=ignore-requirements etcd.service", "start --no-block etcd.service")
	assert.Contains(t, warnings, "refused.service does not run again")
	assert.Equal(t, 1, strings.Count(warnings, "sudo"), warnings)
}

func TestRestartStartsCrashedUnitBeforeSecondStopOnlyWhileSidecarStops(t *testing.T) {
	const (
		stop       = "stop --job-mode=ignore-requirements etcd.service"
		start      = "start --no-block etcd.service"
		tryRestart = "try-restart --no-block --job-mode=ignore-requirements etcd.service"
	)
	withSidecar := func(state string) string {
		return `case "$*" in *sidecar.service) echo ActiveState=` + state + `; exit; esac
			echo ActiveState=activating; echo SubState=auto-restart; echo BoundBy=sidecar.service`
	}
	restartUnitWithOnly(t, withSidecar("deactivating"), stop, "daemon-reload", "enable etcd.service", start, stop, tryRestart, start)
	restartUnitWithOnly(t, withSidecar("inactive"), stop, "daemon-reload", "enable etcd.service", stop, tryRestart, start)
}
