package manifest

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/member"
)

const foreignWarning = "has run with settings that etcdjoin has not written"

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

func TestJoinOfRunningVoterFromOtherToolSealsItOrWarns(t *testing.T) {
	level.Need(t, level.Medium)
	for _, verb := range []string{"join", "steps"} {
		t.Run(verb, func(t *testing.T) {
			forEachDeployment(t, func(h *deployedHost, kind string) {
				require.False(h.t, h.nextSettings().isSealed())
				require.NoError(h.t, h.call(verb, kind))
				switch kind {
				case "ExistingUnit":
					assert.True(h.t, h.nextSettings().isSealed())
					assert.Empty(h.t, h.warned)
				case "ExistingPod":
					assert.Contains(h.t, h.warned, "is not sealed")
				default:
					assert.Contains(h.t, h.warned, foreignWarning)
				}
				assert.Equal(h.t, h.runs != "", h.keepsQuota())
			})
		})
	}
}

func TestStartWarnsIfItDiscardsSettingsOfOtherTool(t *testing.T) {
	level.Need(t, level.Medium)
	for _, verb := range []string{"boot", "restart"} {
		t.Run(verb, func(t *testing.T) {
			discarded := 0
			forEachDeployment(t, func(h *deployedHost, kind string) {
				err := h.call(verb, kind)
				switch {
				case strings.HasPrefix(kind, "Existing"):
					require.NoError(h.t, err)
					assert.NotContains(h.t, h.warned, foreignWarning)
					assert.True(h.t, h.keepsQuota())
				case h.runs != "" && !h.keepsQuota():
					discarded++
					assert.Contains(h.t, h.warned, foreignWarning)
				}
			})
			assert.NotZero(t, discarded)
		})
	}
}

func TestWarningOfForeignSettingsNamesUnitAndTakeover(t *testing.T) {
	onDeployedHost(t, deployments["unit with flags"], func(h *deployedHost) {
		before := read(h.t, h.at(hooksUnit))
		require.NoError(h.t, h.call("join", "Systemd"))
		assert.Contains(h.t, h.warned, "discards them, and uses "+h.at(hooksUnit))
		assert.Regexp(h.t, `Next: .*ExistingUnit.*"Taking over a running cluster"`, h.warned)
		assert.Equal(h.t, before, read(h.t, h.at(hooksUnit)))

		require.NoError(h.t, h.call("join", "ExistingUnit"))
		require.NoError(h.t, h.call("join", "Systemd"))
		assert.Contains(h.t, h.warned, foreignWarning, "a start would also discard sealed settings")

		require.NoError(h.t, h.call("boot", "Systemd"))
		require.NoError(h.t, h.call("join", "Systemd"))
		assert.Empty(h.t, h.warned, "the hooks have replaced the unit")
	})
}

// The administrator has deleted the hooks' unit, or put the handwritten one back. The hooks' environment file is left.
func TestJoinWarnsAfterReturnToUnitOfOtherTool(t *testing.T) {
	for _, name := range []string{"package", "unit with flags"} {
		onDeployedHost(t, deployments[name], func(h *deployedHost) {
			former := read(h.t, h.at(h.runs))
			require.NoError(h.t, h.call("boot", "Systemd"))
			require.NoError(h.t, os.Remove(h.at(hooksUnit)))
			require.NoError(h.t, os.WriteFile(h.at(h.runs), []byte(former), 0o600))
			require.NoError(h.t, h.call("join", "Systemd"))
			assert.Contains(h.t, h.warned, foreignWarning, name)
		})
	}
}

// ExistingUnit writes the ID of a new member into the environment file of the handwritten unit.
func TestStartWithSpecWarnsOfHandwrittenUnitAlthoughItsFileHasMemberID(t *testing.T) {
	onDeployedHost(t, deployments["unit with default path"], func(h *deployedHost) {
		withID := "# " + memberKey + ": " + voter.MemberID.String() + "\n" + read(h.t, h.at(hooksEnvFile))
		require.NoError(h.t, os.WriteFile(h.at(hooksEnvFile), []byte(withID), 0o600))
		require.NoError(h.t, h.call("boot", "Systemd"))
		assert.Contains(h.t, h.warned, foreignWarning)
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

func TestWarningOfUnsealedFileWithoutDataDirNamesDefaultDirectory(t *testing.T) {
	variables := strings.Replace(installedVariables, "ETCD_DATA_DIR=DIR/data\n", "", 1)
	d := unitDeployment(hooksUnit, installedUnit(hooksEnvFile, " --data-dir=DIR/data"), "", hooksEnvFile, variables)
	onDeployedHost(t, d, func(h *deployedHost) {
		require.NoError(h.t, h.call("join", "Systemd"))
		assert.Contains(h.t, h.warned, "is not sealed: its default data directory lacks the data")
	})
}

// A Join at boot has replaced the unit of another tool, but not its drop-in.
func TestJoinWithSpecWarnsOnlyOfDropInThatDefeatsSeal(t *testing.T) {
	for name, tc := range map[string]struct {
		options string
		warns   bool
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
			require.NoError(h.t, h.call("boot", "Systemd"))
			for _, verb := range []string{"join", "steps"} {
				require.NoError(h.t, h.call(verb, "Systemd"))
				if tc.warns {
					assert.Contains(h.t, h.warned, h.at(hooksUnit)+" is not sealed: a drop-in overrides the seal", name)
				} else {
					assert.Empty(h.t, h.warned, name)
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
		assert.Contains(t, warned, foreignWarning, kind)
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
			assert.NotContains(h.t, h.warned, foreignWarning, verb)
		}
		assert.Equal(h.t, h.at("other.env"), environmentFileOf(h.at(hooksUnit)))
	})
}

func TestJoinGivesNoWarningAfterStopHookHasDeletedPod(t *testing.T) {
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

func TestPatchOfPodHidesWarningOnlyIfHooksPodExists(t *testing.T) {
	for kind, name := range map[string]string{"StaticPod": "pod with other name", "ConfigFile": "unit with config file"} {
		onDeployedHost(t, deployments[name], func(h *deployedHost) {
			h.spec.Pod.Patch = replacing(memberKey, "other")
			require.NoError(h.t, h.call("join", kind))
			assert.Contains(h.t, h.warned, foreignWarning, kind)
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
