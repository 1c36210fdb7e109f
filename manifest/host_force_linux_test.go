package manifest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/member"
)

const (
	forceVariable = "ETCD_FORCE_NEW_CLUSTER=true\n"
	deletedForce  = "force-new-cluster was deleted from"
)

// withForce returns a rendered file of any form with force-new-cluster.
var withForce = strings.NewReplacer(
	"- --name=", "- --force-new-cluster\n    - --name=",
	"\nname:", "\nforce-new-cluster: true\nname:",
	"\nETCD_NAME=", "\n"+forceVariable+"ETCD_NAME=",
).Replace

// forcedVoter returns a stopped voter to whose file an operator has added force-new-cluster, and the file before that edit.
func forcedVoter(t *testing.T, kind string) (v *servedVoter, original string) {
	v = &servedVoter{t, hookSpec(t), startOf(""), filepath.Join(t.TempDir(), "etcd.yaml")}
	v.start.Restart = true
	withData(t, v.spec)
	v.write(v.spec.dataDir().database(), nil)
	_, file, err := startByJoin(t, renderedHosts[kind](v.spec, v.path, func(bool) {}), v.start)
	require.NoError(t, err)
	file.Served()
	original = read(t, v.path)
	v.write(v.path, []byte(withForce(original)))
	require.Error(t, file.Audit())
	return v, original
}

func TestJoinDeletesForceNewClusterAndKeepsOtherSettingsOfStoppedVoter(t *testing.T) {
	for kind, hooks := range renderedHosts {
		v, original := forcedVoter(t, kind)
		v.spec.Settings = map[string]string{"log-level": "debug"}
		started := kind == "pod"
		warned, _, err := startByJoin(t, hooks(v.spec, v.path, func(bool) { started = read(t, v.path) == original }), v.start)
		require.NoError(t, err, kind)
		assert.True(t, started, kind)
		assert.Equal(t, original, read(t, v.path), kind)
		assert.Contains(t, warned, deletedForce, kind)
	}
}

func TestJoinLeavesForceNewClusterInFileOfRunningPod(t *testing.T) {
	v, original := forcedVoter(t, "pod")
	v.run()
	existing, err := ExistingPod(v.path)
	require.NoError(t, err)
	_, _, err = startByJoin(t, existing, v.start)
	require.ErrorContains(t, err, "force-new-cluster")
	_, _, err = startByJoin(t, v.spec.StaticPod(v.path), v.start)
	require.ErrorContains(t, err, "force-new-cluster")
	assert.Equal(t, withForce(original), read(t, v.path))
}

func TestJoinDeletesForceNewClusterFromEveryFileOfExistingUnit(t *testing.T) {
	const command = "[Service]\nExecStart=DIR/etcd --data-dir=DIR/data --name=cp-2"
	for name, files := range map[string]map[string]string{
		"environment file": {"sample.service": packagedUnit, "sample": forceVariable},
		"overridden value": {"sample.service": packagedUnit, "sample": forceVariable, "sample.service.d/a.conf": "[Service]\nEnvironment=" + forceVariable},
		"flag":             {"sample.service": command + " --force-new-cluster\n"},
		"config file":      {"sample.service": "[Service]\nExecStart=DIR/etcd --config-file DIR/etcd.yml\n", "etcd.yml": "data-dir: DIR/data\nforce-new-cluster: true\n"},
	} {
		unit, fake, start := unitWithFiles(t, files), &systemctl{}, startOf("")
		start.Restart = true
		withData(t, Spec{DataDir: filepath.Dir(unit) + "/data"})
		config, err := ExistingUnit(t.Context(), unit, fake.run)
		require.NoError(t, err, name)
		warned, _, err := startByJoin(t, config, start)
		require.NoError(t, err, name)
		assert.Contains(t, warned, deletedForce, name)
		assert.Regexp(t, "start --no-block sample.service$", strings.Join(fake.takeCalls(), "\n"), name)
		for file := range files {
			assert.NotRegexp(t, "(?i)force.new.cluster", read(t, filepath.Join(filepath.Dir(unit), file)), name)
		}
	}
}

func TestJoinRefusesStartIfForceNewClusterCannotBeDeleted(t *testing.T) {
	unit, fake, start := unitWithFiles(t, map[string]string{"sample.service": packagedUnit, "sample": "DAEMON_ARGS=--force-new-cluster\n"}), &systemctl{}, startOf("")
	start.Restart = true
	withData(t, Spec{DataDir: filepath.Dir(unit) + "/data"})
	config, err := ExistingUnit(t.Context(), unit, fake.run)
	require.NoError(t, err)
	warned, _, err := startByJoin(t, config, start)
	require.ErrorContains(t, err, "force-new-cluster")
	assert.NotContains(t, warned, deletedForce)
	assert.Empty(t, fake.takeCalls())
}

// The data belongs to another member, whose recovery an operator may have begun.
func TestJoinLeavesForceNewClusterInFilesOfOtherMember(t *testing.T) {
	unit, start := unitWithFiles(t, map[string]string{"sample.service": packagedUnit, "sample": forceVariable}), startOf("")
	start.Restart = true
	start.MemberID++
	withData(t, Spec{DataDir: filepath.Dir(unit) + "/data"})
	config, err := ExistingUnit(t.Context(), unit, (&systemctl{}).run)
	require.NoError(t, err)
	_, _, err = startByJoin(t, config, start)
	require.ErrorContains(t, err, "force-new-cluster")
	kept, err := os.ReadFile(filepath.Join(filepath.Dir(unit), "sample"))
	require.NoError(t, err)
	assert.Equal(t, forceVariable, string(kept))
}

// Beside a quorum, the join checks the files before it calls the Start hook.
func TestCheckBeforeStartAcceptsForceNewClusterOnlyForVoter(t *testing.T) {
	unit, m := unitWithFiles(t, map[string]string{"sample.service": packagedUnit, "sample": forceVariable}), memberOf(startOf(""))
	withData(t, Spec{DataDir: filepath.Dir(unit) + "/data"})
	config, err := ExistingUnit(t.Context(), unit, (&systemctl{}).run)
	require.NoError(t, err)
	require.NoError(t, config.MayAdd(t.Context(), m))
	m.Learner = true
	require.ErrorContains(t, config.MayAdd(t.Context(), m), "force-new-cluster")
	require.ErrorContains(t, config.MayAdd(t.Context(), joiner), "force-new-cluster")
}

func TestJoinStartsNoUnitUntilSystemdHasReloadedDropInWithoutForceNewCluster(t *testing.T) {
	v, original := forcedVoter(t, "unit")
	v.write(v.path, []byte(original))
	v.write(v.path+".service.d/a.conf", []byte("[Service]\nEnvironment=GOGC=50 "+forceVariable))
	v.spec.Unit.EnvironmentFile = v.path
	fake := &systemctl{err: assert.AnError}
	config := v.spec.Systemd(v.path+".service", fake.run)
	_, _, err := startByJoin(t, config, v.start)
	require.ErrorIs(t, err, assert.AnError)
	assert.Equal(t, []string{"systemctl daemon-reload"}, fake.takeCalls())
	assert.Equal(t, "[Service]\nEnvironment=GOGC=50\n", read(t, v.path+".service.d/a.conf"))

	fake.err = nil
	_, _, err = startByJoin(t, config, v.start)
	require.NoError(t, err)
	assert.Regexp(t, "^systemctl daemon-reload .* start ", strings.Join(fake.takeCalls(), " "))
}

// A join deletes force-new-cluster if it can, and a Spec renders files without it. Otherwise the start must fail.
func TestNoWayToStartRunsFilesThatCanLoseWrites(t *testing.T) {
	ways := map[string]func(*hostFile, member.StartSpec) hostfile.Call{
		"rendered": func(*hostFile, member.StartSpec) hostfile.Call {
			return hostfile.Call{KeepsMember: true, InRestart: true}
		},
		"kept": func(*hostFile, member.StartSpec) hostfile.Call { return hostfile.Call{KeepsMember: true} },
		"put back": func(h *hostFile, start member.StartSpec) hostfile.Call {
			previous := h.Remember(t.Context(), hostfile.StartSpec(start), true)
			t.Cleanup(previous.Close)
			return hostfile.Call{KeepsMember: true, InRestart: true, Previous: previous}
		},
		"unchanged": func(h *hostFile, _ member.StartSpec) hostfile.Call {
			now, _ := h.currentSettings()
			return hostfile.Call{KeepsMember: true, InRestart: true, Previous: unchangedFiles{h, now}}
		},
	}
	start := func(config member.Config, s member.StartSpec, way string) error {
		call := ways[way](config.HostFile.(*hostFile), s)
		return config.Start(hostfile.With(t.Context(), func(c *hostfile.Call) { *c = call }), s)
	}
	for way := range ways {
		for kind, hooks := range renderedHosts {
			t.Run(way+"/"+kind+"/force-new-cluster", func(t *testing.T) {
				v, original := forcedVoter(t, kind)
				err := start(hooks(v.spec, v.path, func(bool) { assert.Equal(t, original, read(t, v.path)) }), v.start, way)
				if way == "unchanged" {
					require.ErrorContains(t, err, "sets force-new-cluster")
					return
				}
				require.NoError(t, err)
				assert.Equal(t, original, read(t, v.path))
			})
			t.Run(way+"/"+kind+"/older copy", func(t *testing.T) {
				v := newCoveredVoter(t, kind, ".")
				v.writeCurrentData()
				require.NoError(t, v.config.Start(t.Context(), v.start))
				v.mount("")
				v.writeOlderData()
				require.ErrorContains(t, start(v.config, v.start, way), "hides a newer copy")
			})
		}
	}
}

func TestReturnStartsNoUnitThatForcesNewCluster(t *testing.T) {
	for name, force := range map[string]*strings.Replacer{
		"flag":            strings.NewReplacer("/etcd\n", "/etcd --force-new-cluster\n"),
		"variable":        strings.NewReplacer("\nExecStart=", "\nEnvironment="+forceVariable+"ExecStart="),
		"unreadable unit": strings.NewReplacer("/etcd\n", "/server --force-new-cluster\n"),
	} {
		t.Run(name, func(t *testing.T) {
			v, original := forcedVoter(t, "unit")
			unit := v.path + ".service"
			v.write(v.path, []byte(original))
			v.write(unit, []byte(force.Replace(read(t, unit))))
			forced := read(t, unit)
			require.Regexp(t, forceInText, forced)

			v.spec.Settings = map[string]string{"log-level": "debug"}
			config := renderedHosts["unit"](v.spec, v.path, func(bool) { assert.NotRegexp(t, forceInText, read(t, unit)) })
			previous := config.HostFile.(*hostFile).Remember(t.Context(), hostfile.StartSpec(v.start), true).(*previousFiles)
			defer previous.Close()
			start := func(previous hostfile.Previous) error {
				return config.Start(hostfile.With(t.Context(), func(c *hostfile.Call) { c.KeepsMember, c.InRestart, c.Previous = true, true, previous }), v.start)
			}
			require.NoError(t, start(nil))
			if _, err := previous.Compare(t.Context()); name == "unreadable unit" {
				require.ErrorContains(t, err, "may set force-new-cluster")
				return
			}
			require.NoError(t, start(previous))
			assert.Equal(t, original, read(t, v.path))

			previous.files[1].data = []byte(forced)
			assert.ErrorContains(t, start(previous), "sets force-new-cluster", "the check does not rely on that deletion")
		})
	}
}

// The setting is deleted from other files than a pod's. With SkipSeal, a join changes no file of a running voter.
func TestForceNewClusterOfRunningVoterFailsJoinOnlyIfItsPodKeepsIt(t *testing.T) {
	const warning = "sets force-new-cluster, so each start"
	for _, skipSeal := range []bool{false, true} {
		for form, edit := range map[Form]*strings.Replacer{
			StaticPod:  strings.NewReplacer("- --name=", "- --force-new-cluster\n    - --name="),
			ConfigFile: strings.NewReplacer("\nname:", "\nforce-new-cluster: true\nname:"),
		} {
			onSupervisedHost(t, form, func(t *testing.T, h *supervisedHost) {
				h.config.SkipSeal = skipSeal
				h.join(t.Context())
				require.NotContains(t, h.warned, warning)
				h.frozen.Store(true)
				require.NoError(t, os.WriteFile(h.path, []byte(edit.Replace(read(t, h.path))), 0o600))
				time.Sleep(time.Second)

				plan, err := h.joiner().Plan(t.Context(), sealedURL)
				require.NoError(t, err)
				assert.Equal(t, member.DoDone, plan.Do)
				assert.Equal(t, 1, strings.Count(plan.String(), warning), plan)
				if _, err := h.joiner().Join(t.Context(), sealedURL); skipSeal || form != StaticPod {
					require.NoError(t, err)
				} else {
					require.ErrorIs(t, err, member.ErrHook)
					assert.Regexp(t, warning+".*Next: remove that setting now; if etcd has already started", err.Error())
				}
				assert.Equal(t, 1, strings.Count(h.warned, warning), h.warned)
				assert.Equal(t, !skipSeal, h.isSealed())
				deletes := !skipSeal && form != StaticPod
				assert.Equal(t, deletes, !strings.Contains(read(t, h.path), "force-new-cluster"))
				assert.Equal(t, deletes, strings.Contains(h.warned, deletedForce), h.warned)
			})
		}
	}
}

func TestForceNewClusterIsFoundInEveryFileOfService(t *testing.T) {
	const dropIn = "[Service]\nEnvironment=ETCD_FORCE_NEW_CLUSTER=true\n"
	for name, files := range map[string]map[string]string{
		"environment file": {"sample.service": packagedUnit, "sample": "ETCD_FORCE_NEW_CLUSTER=1\n"},
		"variable":         {"sample.service": packagedUnit, "sample": "DAEMON_ARGS=--force-new-cluster\n"},
		"drop-in":          {"sample.service": packagedUnit, "sample.service.d/a.conf": dropIn},
	} {
		config, err := ExistingUnit(t.Context(), unitWithFiles(t, files), (&systemctl{}).run)
		require.NoError(t, err, name)
		assert.ErrorContains(t, config.HostFile.Audit(), "sample.service", name)
	}

	unit := filepath.Join(t.TempDir(), "etcd.service")
	config := hookSpec(t).Systemd(unit, (&systemctl{}).run)
	require.NoError(t, config.Start(t.Context(), startOf(twoMembers)))
	require.NoError(t, config.HostFile.Audit())
	require.NoError(t, os.Mkdir(unit+".d", 0o700))
	require.NoError(t, os.WriteFile(unit+".d/a.conf", []byte(dropIn), 0o600))
	assert.ErrorContains(t, config.HostFile.Audit(), unit, "drop-in of a rendered unit")
}
