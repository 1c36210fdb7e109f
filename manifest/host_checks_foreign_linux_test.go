package manifest

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	joins "github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/manifest/internal/systemd"
	"github.com/etcdjoin/etcdjoin/member"
)

const (
	foreignText  = "settings that etcdjoin has not written"
	foreignQuota = "8589934592"
)

// forEachDeployment runs test for each pair of a deployment and a ready-made config.
func forEachDeployment(t *testing.T, test func(h *deployedHost, kind string)) {
	for name, d := range deployments {
		for kind := range strings.FieldsSeq(d.configs) {
			t.Run(name+"/"+kind, func(t *testing.T) {
				onDeployedHost(t, d, func(h *deployedHost) { test(h, kind) })
			})
		}
	}
}

// adoptSettings gives the Spec all settings of the deployments.
func (h *deployedHost) adoptSettings() {
	h.spec.Settings, h.spec.Unit.User = map[string]string{"quota-backend-bytes": foreignQuota}, "etcd"
}

// contents returns the content of each file of the host, including the hidden ones.
func (h *deployedHost) contents() (all []string) {
	require.NoError(h.t, filepath.WalkDir(h.dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			all = append(all, read(h.t, path))
		}
		return err
	}))
	return all
}

// displaces reports whether that config would replace or hide the file from which the voter runs.
func (h *deployedHost) displaces(kind string) bool {
	_, hasConfigFile := h.files[hooksConfigFile]
	return kind == "Systemd" && filepath.Base(h.runs) == "etcd.service" || kind == "StaticPod" && h.runs == hooksPod || kind == "ConfigFile" && hasConfigFile
}

func TestJoinOfRunningVoterFromOtherToolSealsItOrFails(t *testing.T) {
	level.Need(t, level.Medium)
	for _, verb := range []string{"join", "steps"} {
		t.Run(verb, func(t *testing.T) {
			forEachDeployment(t, func(h *deployedHost, kind string) {
				require.False(h.t, h.nextSettings().isSealed())
				err := h.call(verb, kind)
				assert.True(h.t, err != nil || h.nextSettings().isSealed())
				switch {
				case kind == "ExistingUnit":
					require.NoError(h.t, err)
					assert.Empty(h.t, h.warned)
				case kind == "ExistingPod":
					assert.Regexp(h.t, "is not sealed.*Next: call Restart", err)
				case err != nil:
					assert.Regexp(h.t, foreignText+`.*Next: .*ExistingUnit.*"Taking over a running cluster"`, err)
				}
				assert.False(h.t, member.Retryable(err))
				assert.Equal(h.t, h.runs != "", h.keepsQuota())
				assert.NotNil(h.t, h.unlock, "the voter must keep running")
			})
		})
	}
}

func TestJoinWithSkipSealAcceptsUnsealedVoterOfOtherTool(t *testing.T) {
	onDeployedHost(t, deployments["package"], func(h *deployedHost) {
		h.change = func(c *member.Config) { c.SkipSeal = true }
		require.NoError(h.t, h.call("join", "Systemd"))
		assert.Contains(h.t, h.warned, "the Spec lacks: quota-backend-bytes, etcd's user")
	})
}

func TestIncompleteSpecReplacesNoFileOfOtherToolButStartsItsVoter(t *testing.T) {
	level.Need(t, level.Medium)
	for _, verb := range []string{"boot", "restart"} {
		t.Run(verb, func(t *testing.T) {
			forEachDeployment(t, func(h *deployedHost, kind string) {
				if !h.displaces(kind) {
					return
				}
				before, err := h.contents(), h.call(verb, kind)
				if verb == "restart" {
					require.ErrorIs(h.t, err, member.ErrHook)
					assert.ErrorContains(h.t, err, "the Spec lacks: quota-backend-bytes")
					assert.Equal(h.t, before, h.contents())
				} else {
					assert.Contains(h.t, h.warned, "the Spec lacks: quota-backend-bytes")
					assert.Equal(h.t, err == nil, h.nextSettings().isSealed(), err)
				}
				assert.True(h.t, h.keepsQuota())
				assert.NotNil(h.t, h.unlock, "the voter must run")
			})
		})
	}
}

func TestCompleteSpecTakesVoterOverAndKeepsCopyOfEachFile(t *testing.T) {
	level.Need(t, level.Medium)
	for _, verb := range []string{"boot", "restart"} {
		t.Run(verb, func(t *testing.T) {
			forEachDeployment(t, func(h *deployedHost, kind string) {
				stopsPackage := verb == "restart" && h.runs == "lib/etcd.service" // the hooks stop only the unit at their path
				if !h.displaces(kind) || stopsPackage {
					return
				}
				h.adoptSettings()
				h.spec.Settings["log-level"] = "warn"
				h.change = func(c *member.Config) { c.SkipSeal = true } // a seal before the start would edit the former file
				before := h.contents()
				require.NoError(h.t, h.call(verb, kind))
				next := h.nextSettings()
				assert.Equal(h.t, "warn", next.spec.get("log-level"))
				assert.True(h.t, next.isSealed() && h.keepsQuota())
				assert.Subset(h.t, h.contents(), before)
			})
		})
	}
}

func TestLeaveWithSpecKeepsCopyOfPodOfOtherTool(t *testing.T) {
	onDeployedHost(t, deployments["pod"], func(h *deployedHost) {
		before := read(h.t, h.at(hooksPod))
		require.NoError(h.t, member.Leave(h.t.Context(), h.cluster, voter.MemberID, h.config("StaticPod")))
		assert.NoFileExists(h.t, h.at(hooksPod))
		assert.Contains(h.t, h.contents(), before)
	})
}

func TestNewMemberIsRefusedIfItWouldOverwriteFileOfOtherTool(t *testing.T) {
	for name, content := range map[string]string{
		"only variables of Go": "GOGC=50\n",
		"another etcd":         "ETCD_NAME=main\nETCD_DATA_DIR=main.etcd\n",
		"a faulty file":        "ETCD_NAME=\"main\n",
		"an empty file":        "",
	} {
		for kind, hooks := range renderedHosts {
			path, start := filepath.Join(t.TempDir(), "etcd.yaml"), startOf(twoMembers)
			require.NoError(t, os.WriteFile(path, []byte(content), 0o600))
			config := hooks(hookSpec(t), path, func(bool) {})
			_, foundingErr := Founding{Name: start.Name, PeerURLs: start.PeerURLs}.nextStart(t.Context(), config, config.HostFile.(*hostFile))
			addErr := config.MayAdd(t.Context(), cluster.Member{Name: start.Name, PeerURLs: start.PeerURLs, Learner: true})
			startErr := config.Start(t.Context(), start)
			if content == "" {
				assert.NoError(t, errors.Join(addErr, startErr), kind)
				continue
			}
			assert.ErrorContains(t, addErr, "would overwrite "+path, "%s, %s", name, kind)
			assert.ErrorContains(t, startErr, "would overwrite "+path, "%s, %s", name, kind)
			assert.Regexp(t, path+" shows that this host was a member|would overwrite "+path, foundingErr, "%s, %s", name, kind)
			assert.Equal(t, content, read(t, path))
		}
	}
}

func TestNewMemberMayHideUnitOfNewlyInstalledPackage(t *testing.T) {
	dir := withSearchPath(t, map[string]string{
		"lib/etcd.service":  "[Service]\nUser=etcd\nEnvironment=ETCD_DATA_DIR=DIR/data/default\nExecStart=/missing/etcd\n",
		"etc/other.service": "[Service]\n",
	})
	config := hookSpec(t).Systemd(dir+"/etc/etcd.service", new(systemctl).run)
	assert.NoError(t, config.MayAdd(t.Context(), cluster.Member{Name: joiner.Name, PeerURLs: joiner.PeerURLs, Learner: true}))
}

func TestSpecLacksUnknownFlagAndUserOfPod(t *testing.T) {
	pod := strings.NewReplacer("    - etcd\n", "    - etcd\n    - --vendor-flag=1\n", "  hostNetwork:", "  securityContext: {runAsUser: 7}\n  hostNetwork:")
	onDeployedHost(t, deployment{runs: hooksPod, files: map[string]string{hooksPod: pod.Replace(installedPod)}}, func(h *deployedHost) {
		h.spec.Settings = map[string]string{"quota-backend-bytes": foreignQuota}
		require.ErrorContains(h.t, h.call("restart", "StaticPod"), "the Spec lacks: vendor-flag, etcd's user.")

		h.spec.Unknown = map[string]string{"vendor-flag": "1"}
		h.spec.Pod.Patch = replacing("  securityContext:\n", "  securityContext:\n    runAsUser: 7\n")
		require.NoError(h.t, h.call("restart", "StaticPod"))
	})
}

// The administrator has deleted the hooks' unit, or put the handwritten one back. The hooks' environment file is left.
func TestJoinFailsAfterReturnToUnitOfOtherTool(t *testing.T) {
	for _, name := range []string{"package", "unit with flags"} {
		onDeployedHost(t, deployments[name], func(h *deployedHost) {
			former := read(h.t, h.at(h.runs))
			h.adoptSettings()
			require.NoError(h.t, h.call("boot", "Systemd"))
			require.NoError(h.t, os.Remove(h.at(hooksUnit)))
			require.NoError(h.t, os.WriteFile(h.at(h.runs), []byte(former), 0o600))
			assert.ErrorContains(h.t, h.call("join", "Systemd"), foreignText, name)
		})
	}
}

// ExistingUnit writes the ID of a new member into the environment file of the handwritten unit.
func TestStartWithSpecKeepsHandwrittenUnitAlthoughItsFileHasMemberID(t *testing.T) {
	onDeployedHost(t, deployments["unit with default path"], func(h *deployedHost) {
		withID := "# " + memberKey + ": " + voter.MemberID.String() + "\n" + read(h.t, h.at(hooksEnvFile))
		require.NoError(h.t, os.WriteFile(h.at(hooksEnvFile), []byte(withID), 0o600))
		require.NoError(h.t, h.call("boot", "Systemd"))
		assert.Contains(h.t, h.warned, foreignText)
		assert.Contains(h.t, read(h.t, h.at(hooksUnit)), "User=etcd")
	})
}

func TestSealOfUnitFromOtherToolWarnsOnceIfItStartsScript(t *testing.T) {
	const warning = "cannot check that the seal"
	for name, tc := range map[string]struct {
		program, header string
		warns           bool
	}{
		"a script":                             {"#!/bin/sh\n", "", true},
		"a binary":                             {"\x7fELF", "", false},
		"a script that the hooks have started": {"#!/bin/sh\n", "# " + memberKey + ": " + voter.MemberID.String() + "\n", false},
	} {
		unit := unitWithFiles(t, map[string]string{
			"sample.service": "[Service]\nEnvironmentFile=DIR/env\nExecStart=DIR/etcd\n",
			"env":            tc.header + installedVariables,
			"etcd":           tc.program,
		})
		dir := filepath.Dir(unit)
		require.NoError(t, os.Chmod(dir+"/etcd", 0o700))
		withData(t, Spec{DataDir: dir + "/data"})
		config, err := ExistingUnit(t.Context(), unit, new(systemctl).run)
		require.NoError(t, err)
		seal := func(ctx context.Context) {
			require.NoError(t, config.HostFile.Seal(ctx, cluster.Member{ID: voter.MemberID, PeerURLs: []string{ownInstalledURL}}, hostfile.KeepRunning))
		}
		assert.Equal(t, tc.warns, strings.Contains(warningsDuring(t, seal), warning), name)
		assert.Contains(t, read(t, dir+"/env"), "ETCD_INITIAL_CLUSTER_STATE=existing", name)
		assert.NotContains(t, warningsDuring(t, seal), warning, name)
	}
}

func TestErrorOfUnsealedFileWithoutDataDirNamesDefaultDirectory(t *testing.T) {
	path := filepath.Join(t.TempDir(), "etcd.yaml")
	require.NoError(t, os.WriteFile(path, []byte(strings.Replace(installedKeys, "data-dir: DIR/data\n", "", 1)), 0o600))
	file := renderedHosts["config file"](hookSpec(t), path, nil).HostFile
	err := file.Seal(t.Context(), cluster.Member{ID: voter.MemberID, PeerURLs: []string{ownInstalledURL}}, hostfile.KeepRunning)
	assert.ErrorContains(t, err, "is not sealed: its default data directory lacks the data")
}

// A Join at boot has replaced the unit of another tool, but not its drop-in.
func TestJoinWithSpecFailsOnlyIfDropInDefeatsSeal(t *testing.T) {
	for name, tc := range map[string]struct {
		options string
		fails   bool
	}{
		"a config file":       {"ExecStart=\nExecStart=/usr/bin/etcd --config-file=DIR/other.yaml", true},
		"an environment file": {"EnvironmentFile=DIR/other.env", true},
		"another option":      {"Nice=-5", false},
		"an unreadable unit":  {"EnvironmentFile=-DIR/*.more", false},
	} {
		d := deployment{runs: hooksUnit, files: map[string]string{
			hooksUnit + ".d/old.conf": "[Service]\n" + tc.options + "\n", "other.yaml": installedKeys, "other.env": installedVariables,
		}}
		onDeployedHost(t, d, func(h *deployedHost) {
			for _, verb := range []string{"boot", "join", "steps"} {
				if err := h.call(verb, "Systemd"); tc.fails {
					assert.ErrorContains(h.t, err, h.at(hooksUnit)+" is not sealed: a drop-in overrides the seal", name)
				} else {
					assert.NoError(h.t, err, name)
				}
			}
		})
	}
}

// After a power cut, the old unit has started etcd, and a join starts the hooks' unit beside it.
func TestStartWarnsIfOtherSupervisorHoldsData(t *testing.T) {
	data, unlock := lockedDataDir(t)
	defer unlock()
	for kind, hooks := range renderedHosts {
		spec := hookSpec(t)
		spec.DataDir = data.Dir
		config := hooks(spec, filepath.Join(t.TempDir(), "etcd.yaml"), func(bool) {})
		warned := warningsDuring(t, func(ctx context.Context) { require.NoError(t, config.Start(ctx, startOf(twoMembers))) })
		assert.Contains(t, warned, foreignText, kind)
	}
}

func TestCallsGiveNoWarningOnNewSystemDiskAndThenWithOwnFiles(t *testing.T) {
	for kind, runs := range map[string]string{"Systemd": hooksUnit, "StaticPod": hooksPod, "ConfigFile": ""} {
		onDeployedHost(t, deployment{runs: runs}, func(h *deployedHost) {
			for _, verb := range []string{"boot", "join", "steps", "restart", "boot"} {
				require.NoError(h.t, h.call(verb, kind))
				assert.Empty(h.t, h.warned, "%s with %s", verb, kind)
			}
		})
	}
}

func TestOwnUnitIsNotForeignIfSpecHasNewEnvironmentFile(t *testing.T) {
	onDeployedHost(t, deployment{runs: hooksUnit}, func(h *deployedHost) {
		require.NoError(h.t, h.call("boot", "Systemd"))
		h.spec.Unit.EnvironmentFile, h.spec.Unit.User = h.at("other.env"), "root"
		for _, verb := range []string{"join", "restart"} {
			require.NoError(h.t, h.call(verb, "Systemd"))
			assert.NotContains(h.t, h.warned, foreignText, verb)
		}
		assert.Equal(h.t, h.at("other.env"), environmentFileOf(h.at(hooksUnit)))
	})
}

func TestJoinGivesNoWarningAfterStopHookHasHiddenPod(t *testing.T) {
	for _, crashed := range []bool{false, true} {
		onDeployedHost(t, deployment{runs: hooksPod}, func(h *deployedHost) {
			require.NoError(h.t, h.call("boot", "StaticPod"))
			if crashed {
				h.stopEtcd()
			}
			require.NoError(h.t, h.config("StaticPod").Stop(h.t.Context()))
			require.NoError(h.t, h.call("join", "StaticPod"))
			assert.Empty(h.t, h.warned, "crashed: %t", crashed)
		})
	}
}

func TestJoinGivesNoWarningIfPatchRemovesMemberIDFromPod(t *testing.T) {
	onDeployedHost(t, deployment{runs: hooksPod}, func(h *deployedHost) {
		h.spec.Pod.Patch = replacing(memberKey, "other")
		for _, verb := range []string{"boot", "join", "restart"} {
			require.NoError(h.t, h.call(verb, "StaticPod"))
			assert.Empty(h.t, h.warned, verb)
		}
		assert.NotContains(h.t, read(h.t, h.at(hooksPod)), memberKey)
	})
}

func TestPatchOfPodMakesNoFileOfOtherToolCountAsOwn(t *testing.T) {
	for kind, name := range map[string]string{"StaticPod": "pod with other name", "ConfigFile": "unit with config file"} {
		onDeployedHost(t, deployments[name], func(h *deployedHost) {
			h.spec.Pod.Patch = replacing(memberKey, "other")
			assert.ErrorContains(h.t, h.call("restart", kind), foreignText, kind)
		})
	}
}

// A central program has no data of the voter, or has the data of another member.
func TestJoinGivesNoWarningForVoterOfOtherHost(t *testing.T) {
	other, unlock := lockedDataDir(t)
	defer unlock()
	for kind, hooks := range renderedHosts {
		for _, dir := range []string{t.TempDir(), other.Dir} {
			spec := hookSpec(t)
			spec.DataDir = dir
			file := hooks(spec, filepath.Join(t.TempDir(), "etcd.yaml"), nil).HostFile
			assert.Empty(t, warningsDuring(t, func(ctx context.Context) {
				require.NoError(t, file.Seal(ctx, cluster.Member{ID: 7, PeerURLs: []string{ownInstalledURL}}, hostfile.KeepRunning))
			}), kind)
		}
	}
}

func TestPackagesVoterKeepsRunningDuringRemovalOfOtherMemberWithSpec(t *testing.T) {
	const otherURL = "http://127.0.0.14:42380"
	onDeployedHost(t, deployments["package"], func(h *deployedHost) {
		ctx := h.t.Context()
		require.ErrorIs(h.t, h.joiner("Systemd").Abort(ctx, ownInstalledURL), member.ErrVoter)

		h.cluster.AddRaw(cluster.Member{Learner: true, PeerURLs: []string{otherURL}})
		require.NoError(h.t, h.joiner("Systemd").Abort(ctx, otherURL))
		id := h.cluster.AddRaw(cluster.Member{Learner: true, PeerURLs: []string{otherURL}})
		require.ErrorContains(h.t, member.Leave(ctx, h.cluster, id, h.config("Systemd")), "is not this host's ID")
		assert.NotNil(h.t, h.unlock, "etcd must still run")
	})
}

func TestSpecReplacesUnitOrPodOnlyIfNoOptionIsLost(t *testing.T) {
	const options = "IPAddressDeny=any\nEnvironment=GOMEMLIMIT=1GiB ETCD_LOG_LEVEL=info\n"
	unit := installedUnit("", installedFlags) + "Restart=always\n" + options
	pod := strings.Replace(installedPod, "    volumeMounts:", "    env: [{name: GOGC, value: '50'}]\n    resources: {limits: {memory: 1Gi}}\n    volumeMounts:", 1)
	for _, tc := range []struct {
		kind, lacks string
		deployment
		adopt func(*deployedHost)
	}{
		{"Systemd", "IPAddressDeny= (copy it into a drop-in), Environment= (copy it into a drop-in).", unitDeployment(hooksUnit, unit, ""), func(h *deployedHost) {
			require.NoError(t, os.Mkdir(h.at(hooksUnit+".d"), 0o700))
			require.NoError(t, os.WriteFile(h.at(hooksUnit+".d/own.conf"), []byte("[Service]\n"+options), 0o600))
		}},
		{"StaticPod", "the pod's variable GOGC, the pod's limit of memory.", deployment{hooksPod, map[string]string{hooksPod: pod}, ""}, func(h *deployedHost) {
			h.spec.Pod.Env, h.spec.Pod.Limits = []EnvVar{{Name: "GOGC", Value: "50"}}, map[string]string{"memory": "1Gi"}
		}},
	} {
		onDeployedHost(t, tc.deployment, func(h *deployedHost) {
			h.adoptSettings()
			h.spec.Settings["log-level"] = "info"
			assert.ErrorContains(t, h.call("restart", tc.kind), "the Spec lacks: "+tc.lacks)
			assert.ErrorIs(t, h.call("boot", tc.kind), member.ErrHook)
			assert.NotContains(t, read(t, h.at(h.runs)), unitSignature)
			tc.adopt(h)
			assert.NoError(t, h.call("restart", tc.kind))
		})
	}
}

// The peer URLs of a cluster that another tool has installed. This host has the second one.
const (
	firstInstalledURL = "http://127.0.0.11:42380"
	ownInstalledURL   = "http://127.0.0.12:42380"
	thirdInstalledURL = "http://127.0.0.13:42380"

	ownInstalledClientURL = "http://127.0.0.12:42379"
)

// The paths that the hooks get, below the folder of a deployedHost.
const (
	hooksUnit       = "etc/etcd.service"
	hooksEnvFile    = "etcd.env"
	hooksPod        = "pods/etcd.yaml"
	hooksConfigFile = "etcd.conf.yaml"
)

// installedSettings returns the unsealed settings of the installed voter. format gets the name and the value of each.
func installedSettings(format string, spell func(name string) string) (all string) {
	for _, s := range [][2]string{
		{"name", "cp-2"},
		{"data-dir", "DIR/data"},
		{advertisePeer, ownInstalledURL},
		{listenPeer, ownInstalledURL},
		{listenClient, ownInstalledClientURL},
		{"advertise-client-urls", ownInstalledClientURL},
		{"initial-cluster", "a=" + firstInstalledURL + ",cp-2=" + ownInstalledURL + ",c=" + thirdInstalledURL},
		{"initial-cluster-state", "new"},
		{"quota-backend-bytes", "8589934592"},
	} {
		all += fmt.Sprintf(format, spell(s[0]), s[1])
	}
	return all
}

var (
	installedFlags     = installedSettings(" --%s=%s", strings.ToLower)
	installedKeys      = installedSettings("%s: %s\n", strings.ToLower)
	installedVariables = installedSettings("ETCD_%s=%s\n", func(name string) string { return strings.ToUpper(strings.ReplaceAll(name, "-", "_")) })
	installedPod       = `apiVersion: v1
kind: Pod
metadata: {name: etcd, namespace: kube-system}
spec:
  hostNetwork: true
  containers:
  - name: etcd
    image: etcd:3.7.3
    command:
    - etcd
` + installedSettings("    - --%s=%s\n", strings.ToLower) + `    volumeMounts:
    - {name: data, mountPath: DIR/data}
  volumes:
  - name: data
    hostPath: {path: DIR/data}
`
)

// installedUnit returns a handwritten unit. environmentFile is "" if it has none.
func installedUnit(environmentFile, flags string) string {
	if environmentFile != "" {
		environmentFile = "EnvironmentFile=DIR/" + environmentFile + "\n"
	}
	return "[Service]\nUser=etcd\n" + environmentFile + "ExecStart=/missing/etcd" + flags + "\n"
}

// A deployment is an etcd that another tool has installed.
type deployment struct {
	runs    string // the file that its supervisor reads; "" if the library cannot see its settings
	files   map[string]string
	configs string // the ready-made configs that a user may try on it
}

func unitDeployment(path, unit, configs string, otherFile ...string) deployment {
	d := deployment{path, map[string]string{path: unit}, "Systemd ExistingUnit " + configs}
	if len(otherFile) > 0 {
		d.files[otherFile[0]] = otherFile[1]
	}
	return d
}

var deployments = map[string]deployment{
	"package":                               unitDeployment("lib/etcd.service", installedUnit("default", ""), "ConfigFile Process", "default", installedVariables),
	"unit with flags":                       unitDeployment(hooksUnit, installedUnit("", installedFlags), "ConfigFile Process"),
	"unit with variables":                   unitDeployment(hooksUnit, installedUnit("env", ""), "", "env", installedVariables),
	"unit with default path":                unitDeployment(hooksUnit, installedUnit(hooksEnvFile, ""), "", hooksEnvFile, installedVariables),
	"unit with flags and default path":      unitDeployment(hooksUnit, installedUnit(hooksEnvFile, installedFlags), "", hooksEnvFile, "GOGC=50\n"),
	"unit beside unused file":               unitDeployment(hooksUnit, installedUnit("", installedFlags), "", hooksEnvFile, installedVariables),
	"unit with other name":                  unitDeployment("etc/etcd3.service", installedUnit("", installedFlags), ""),
	"unit with other name and default path": unitDeployment("etc/etcd3.service", installedUnit(hooksEnvFile, ""), "", hooksEnvFile, installedVariables),
	"unit with config file": unitDeployment(hooksUnit, installedUnit("", " --config-file=DIR/"+hooksConfigFile), "ConfigFile Process",
		hooksConfigFile, installedKeys),
	"pod":                 {hooksPod, map[string]string{hooksPod: installedPod}, "StaticPod ExistingPod Systemd"},
	"pod with other name": {"pods/etcd.manifest", map[string]string{"pods/etcd.manifest": installedPod}, "StaticPod ExistingPod"},
	"other supervisor":    {"", nil, "Systemd StaticPod ConfigFile Process"},
}

// A deployedHost has the files of a deployment, and the data of a voter that runs in an in-memory cluster.
type deployedHost struct {
	deployment
	t       *testing.T
	dir     string
	spec    Spec
	cluster *clustertest.Cluster
	unlock  func()               // nil while etcd is down
	change  func(*member.Config) // changes the config of each call; may be nil
	warned  string               // the warnings of the last call
	runErr  error                // the result of each request to start etcd
}

func onDeployedHost(t *testing.T, d deployment, test func(*deployedHost)) {
	t.Setenv("PATH", t.TempDir())
	h := &deployedHost{deployment: d, dir: filepath.Dir(unitWithFiles(t, d.files)), spec: hookSpec(t)}
	for _, dir := range []string{"etc", "lib", "pods", "data/member/snap"} {
		require.NoError(t, os.MkdirAll(h.at(dir), 0o700))
	}
	former := systemd.SearchPath
	systemd.SearchPath = []string{hostPath(h.at("etc")), hostPath(h.at("lib"))}
	defer func() { systemd.SearchPath = former }()
	require.NoError(t, os.Symlink("/bin/true", h.at("etcd")))
	h.spec.DataDir, h.spec.Unit = h.at("data"), Unit{EnvironmentFile: h.at(hooksEnvFile), Program: h.at("etcd")}
	h.spec.ListenClientURLs, h.spec.AdvertiseClientURLs = []string{ownInstalledClientURL}, []string{ownInstalledClientURL}
	h.spec.MetricsURLs = []string{"http://127.0.0.12:42381"}
	withData(t, h.spec)
	touch(t, h.spec.dataDir().database())
	synctest.Test(t, func(t *testing.T) {
		h.t, h.cluster = t, clustertest.NewInstant(firstInstalledURL, thirdInstalledURL)
		h.cluster.AddRaw(cluster.Member{ID: voter.MemberID, Name: "cp-2", PeerURLs: []string{ownInstalledURL}})
		h.startEtcd()
		defer h.stopEtcd()
		for _, m := range h.cluster.Members() {
			h.cluster.SetVersion(m.ID, "3.7.3")
		}
		time.Sleep(10 * time.Second)
		test(h)
	})
}

func (h *deployedHost) at(name string) string { return filepath.Join(h.dir, name) }

func (h *deployedHost) startEtcd() {
	if h.unlock == nil {
		h.cluster.Restart(voter.MemberID)
		h.unlock = lock(h.t, h.spec.dataDir().database())
	}
}

func (h *deployedHost) stopEtcd() {
	if h.unlock != nil {
		h.cluster.Kill(voter.MemberID)
		h.unlock()
		h.unlock = nil
	}
}

func (h *deployedHost) systemctl(_ context.Context, _ string, args ...string) error {
	if args[0] != "stop" && args[0] != "disable" {
		return h.runErr
	}
	if args[len(args)-1] == filepath.Base(h.runs) {
		h.stopEtcd()
	}
	return nil
}

// readyMade returns the result of the function with that name.
func (h *deployedHost) readyMade(kind string) (member.Config, error) {
	switch kind {
	case "Systemd":
		return h.spec.Systemd(h.at(hooksUnit), h.systemctl), nil
	case "StaticPod":
		return h.spec.StaticPod(h.at(hooksPod)), nil
	case "ConfigFile":
		run, stop := func(context.Context, bool) error { return h.runErr }, func(context.Context) error { h.stopEtcd(); return nil }
		return h.spec.ConfigFile(h.at(hooksConfigFile), run, stop), nil
	case "Process":
		return h.spec.Process(h.at(hooksConfigFile), &Process{Program: h.at("etcd")}), nil
	case "ExistingUnit":
		return ExistingUnit(h.t.Context(), h.at(h.runs), h.systemctl)
	}
	return ExistingPod(h.at(h.runs))
}

// config returns a ready-made config whose hooks also start and stop the in-memory voter.
func (h *deployedHost) config(kind string) member.Config {
	config, err := h.readyMade(kind)
	require.NoError(h.t, err)
	start, stop := config.Start, config.Stop
	config.Start = func(ctx context.Context, s member.StartSpec) error {
		err := start(ctx, s)
		if err == nil {
			h.startEtcd()
		}
		return err
	}
	config.Stop = func(ctx context.Context) error {
		err := stop(ctx)
		if _, missing := os.Stat(h.at(h.runs)); missing != nil { // as a kubelet does
			h.stopEtcd()
		}
		return err
	}
	config.DataDir, config.Exited, config.MetricsURL = h.cluster.Host(ownInstalledURL), nil, ""
	config.Observe = func(e member.Event) {
		if e.Kind == member.Warned && !strings.HasPrefix(e.Text, "cannot check") { // the in-memory host has no format and no ports
			h.warned += e.Text + "\n"
		}
	}
	if h.change != nil {
		h.change(&config)
	}
	return config
}

func (h *deployedHost) joiner(kind string) *joins.LearnerJoiner {
	h.warned = ""
	j, err := joins.NewJoiner(h.cluster, "cp-2", h.config(kind))
	require.NoError(h.t, err)
	return j
}

// call makes one of the calls "join", "steps" and "restart". The call "boot" is a join after etcd has ended.
func (h *deployedHost) call(verb, kind string) (err error) {
	ctx, cancel := context.WithTimeout(h.t.Context(), 3*time.Minute)
	defer cancel()
	switch j := h.joiner(kind); verb {
	case "restart":
		_, err = j.Restart(ctx, ownInstalledURL)
	case "steps":
		for did := (member.StepResult{}); err == nil && did.Did != member.DoDone; time.Sleep(did.After) {
			did, err = j.Step(ctx, ownInstalledURL, did.Memory)
		}
	case "boot":
		h.stopEtcd()
		fallthrough
	default:
		_, err = j.Join(ctx, ownInstalledURL)
	}
	return err
}

// nextSettings returns the settings of the old supervisor's next start; zero if the library cannot see them.
func (h *deployedHost) nextSettings() (next hostSettings) {
	switch {
	case strings.HasSuffix(h.runs, ".service"):
		next, _ = editedUnit{h.at("etc/" + filepath.Base(h.runs))}.load() // it hides a package's unit
		if !next.known() {
			next, _ = editedUnit{h.at(h.runs)}.load()
		}
	case h.runs != "":
		next, _ = location{StaticPod, h.at(h.runs)}.load()
	}
	return next
}

// keepsQuota reports whether the old supervisor's next start has the quota of the deployment.
func (h *deployedHost) keepsQuota() bool {
	next := h.nextSettings()
	return next.spec.get("quota-backend-bytes") != ""
}

func TestSpecTakesLearnerOfOtherToolOverOnlyIfItHasAllSettings(t *testing.T) {
	for _, name := range []string{"package", "unit with flags", "unit with variables"} {
		t.Run(name, func(t *testing.T) {
			onDeployedHost(t, deployments[name], func(h *deployedHost) {
				h.stopEtcd()
				h.cluster = clustertest.NewInstant(firstInstalledURL, thirdInstalledURL, "http://127.0.0.14:42380")
				h.cluster.AddRaw(cluster.Member{ID: voter.MemberID, Name: "cp-2", PeerURLs: []string{ownInstalledURL}, Learner: true})
				h.startEtcd()
				for _, m := range h.cluster.Members() {
					h.cluster.SetVersion(m.ID, "3.7.3")
				}
				time.Sleep(10 * time.Second)

				before := h.contents()
				require.ErrorContains(h.t, h.call("join", "Systemd"), "the Spec lacks: quota-backend-bytes")
				assert.Equal(h.t, before, h.contents())
				assert.Len(h.t, h.cluster.Members(), 4)
				assert.NotNil(h.t, h.unlock, "the learner must run")

				h.adoptSettings()
				require.NoError(h.t, h.call("join", "Systemd"))
				assert.True(h.t, h.keepsQuota())
				assert.Len(h.t, h.cluster.LiveVoters(), 4)
			})
		})
	}
}
