package manifest

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

// unitWithFiles writes files with mode 0644, in which DIR stands for their directory. It returns the
// path of sample.service.
func unitWithFiles(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		path := filepath.Join(dir, name)
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		require.NoError(t, os.WriteFile(path, []byte(strings.ReplaceAll(text, "DIR/", dir+"/")), 0o600))
		require.NoError(t, os.Chmod(path, 0o644))
	}
	return filepath.Join(dir, "sample.service")
}

const packagedUnit = "[Service]\nEnvironment=DAEMON_ARGS=\nEnvironment=ETCD_NAME=%N\nEnvironment=ETCD_DATA_DIR=DIR/data\nEnvironmentFile=-DIR/%p\nExecStart=DIR/etcd $DAEMON_ARGS\n"

const scriptUnit = "[Service]\nExecStart=/bin/bash -c \"GOMAXPROCS=$(nproc) /missing/etcd\"\n"

func TestExistingUnitStartsAndSealsMemberWhereverItsSettingsAre(t *testing.T) {
	level.Need(t, level.Medium)
	for name, files := range map[string]map[string]string{
		"package":             {"sample.service": packagedUnit, "sample": "# ETCD_NAME=x\r\nETCD_LISTEN_CLIENT_URLS=\"http://0.0.0.0:2379\"\r\nETCD_ADVERTISE_CLIENT_URLS=http://0.0.0.0:2379"},
		"missing env file":    {"sample.service": packagedUnit},
		"flags":               {"sample.service": "[Service]\nExecStart=DIR/etcd \\\n  --data-dir DIR/data \\\n  --name old\n"},
		"variables":           {"sample.service": "[Service]\nEnvironment=ETCD_NAME=old ETCD_DATA_DIR=DIR/data\nExecStart=DIR/etcd $MORE\n"},
		"flags and proxy":     {"sample.service": "[Service]\nEnvironmentFile=DIR/proxy\nExecStart=DIR/etcd --data-dir=DIR/data --name=${HOST}\n", "proxy": "HOST=old\n"},
		"drop-in":             {"sample.service": packagedUnit, "sample": "", "sample.service.d/a.conf": "[Service]\nExecStart=\nExecStart=DIR/etcd --initial-cluster-state=new\n"},
		"two env files":       {"sample.service": packagedUnit + "EnvironmentFile=DIR/more\n", "sample": "ETCD_NAME=old\n", "more": "ETCD_INITIAL_CLUSTER_STATE=new\n"},
		"script":              {"sample.service": scriptUnit + "Environment=ETCD_NAME=old ETCD_DATA_DIR=DIR/data\n"},
		"script, env file":    {"sample.service": scriptUnit + "EnvironmentFile=DIR/env\n", "env": "[Member]\nETCD_DATA_DIR=DIR/data\n[Cluster]"},
		"script, config file": {"sample.service": scriptUnit + "Environment=ETCD_CONFIG_FILE=DIR/etcd.yml\n", "etcd.yml": "data-dir: DIR/data\n"},
		"script with flag":    {"sample.service": strings.Replace(scriptUnit, "/etcd", "/etcd --config-file DIR/etcd.yml", 1), "etcd.yml": "data-dir: DIR/data\n"},
		"config file":         {"sample.service": "[Service]\nExecStart=DIR/etcd --config-file DIR/etcd.yml\n", "etcd.yml": "name: old\ndata-dir: DIR/data\n"},
	} {
		t.Run(name, func(t *testing.T) {
			unit, start, commands := unitWithFiles(t, files), startOf(twoMembers), ""
			dir, original := filepath.Dir(unit), read(t, unit)
			config, err := ExistingUnit(t.Context(), unit, func(_ context.Context, _ string, args ...string) error { commands += args[0] + " "; return nil })
			require.NoError(t, err)
			assert.Equal(t, DataDir{Dir: dir + "/data"}, config.DataDir)
			require.ErrorContains(t, config.MayAdd(t.Context(), cluster.Member{Name: "cp-2", PeerURLs: []string{"http://10.0.0.12:2379"}}), "client port")
			require.NoError(t, config.MayAdd(t.Context(), joiner))
			require.NoError(t, config.Start(t.Context(), start))
			now, err := editedUnit{unit}.load()
			require.NoError(t, err)
			assert.Equal(t, []string{"cp-2", twoMembers, existing, "http://10.0.0.12:2379"}, mapped([]string{"name", "initial-cluster", "initial-cluster-state", advertiseClient}, now.spec.get))

			withData(t, now.spec)
			require.NoError(t, config.HostFile.Seal(t.Context(), cluster.Member{ID: start.MemberID, PeerURLs: start.PeerURLs}, hostfile.KeepRunning))
			require.NoError(t, config.Start(t.Context(), start))
			now, _ = editedUnit{unit}.load()
			assert.True(t, now.isSealed())
			want := "daemon-reload enable restart daemon-reload enable start "
			if files["etcd.yml"] != "" { // sealing a config file needs no reload
				want = "daemon-reload enable restart enable start "
			}
			assert.Equal(t, want, commands)
			for file := range files {
				assert.EqualValues(t, 0o644, mode(t, filepath.Join(dir, file)), file)
			}
			if files["sample.service"] == packagedUnit {
				assert.Equal(t, original, read(t, unit), "the package's file must be unchanged")
			}
		})
	}
}

// mountingHosts returns the hooks of a rendered and an existing unit that have these options in a drop-in.
func mountingHosts(t *testing.T, dataDir, options string) []member.Config {
	t.Helper()
	files := map[string]string{"sample.service.d/a.conf": "[Service]\n" + options}
	spec := hookSpec(t)
	spec.DataDir = dataDir
	rendered := spec.Systemd(unitWithFiles(t, files), (&systemctl{}).run)
	files["sample.service"] = "[Service]\nExecStart=DIR/etcd --data-dir=" + dataDir
	edited, err := ExistingUnit(t.Context(), unitWithFiles(t, files), (&systemctl{}).run)
	require.NoError(t, err)
	return []member.Config{rendered, edited}
}

func TestHooksFindDataThatUnitMounts(t *testing.T) {
	spec, seenByEtcd, start := hookSpec(t), t.TempDir(), startOf(twoMembers)
	withData(t, spec)
	for _, config := range mountingHosts(t, seenByEtcd, "BindPaths="+spec.DataDir+":"+seenByEtcd) {
		assert.Equal(t, DataDir{Dir: spec.DataDir}, config.DataDir)
		require.NoError(t, config.MayAdd(t.Context(), joiner))
		require.NoError(t, config.Start(t.Context(), start))
		require.NoError(t, config.HostFile.Seal(t.Context(), cluster.Member{ID: start.MemberID, PeerURLs: start.PeerURLs}, hostfile.MayBeDown))
	}
}

func TestFoundingChecksDataThatUnitMounts(t *testing.T) {
	spec, first := hookSpec(t), Founding{Name: "a", PeerURLs: []string{"http://127.0.0.1:1"}}
	damaged := dirWithFiles(t, map[string][]byte{"member/wal/0000000000000000-0000000000000000.wal": []byte("text")})
	option := "BindPaths=" + damaged + ":" + spec.DataDir
	for _, config := range mountingHosts(t, spec.DataDir, option) {
		_, err := first.Ensure(t.Context(), config)
		assert.ErrorIs(t, err, member.ErrDataDamaged)
	}
}

func TestUnitThatHidesDataWarnsAndRefusesOnlyFounding(t *testing.T) {
	dir := t.TempDir()
	for _, option := range []string{"MountImages=/a.raw:", "RootImage="} {
		for _, config := range mountingHosts(t, dir, option+dir) {
			data, err := config.DataDir.Inspect(t.Context())
			require.NoError(t, err)
			assert.Equal(t, cluster.DataUnknown, data.Kind)
			_, err = Founding{Name: joiner.Name, PeerURLs: joiner.PeerURLs}.Ensure(t.Context(), config)
			name, _, _ := strings.Cut(option, "=")
			require.ErrorContains(t, err, name)
			assert.Contains(t, warningsDuring(t, func(ctx context.Context) { require.NoError(t, config.MayAdd(ctx, joiner)) }), name)
			require.NoError(t, config.Start(t.Context(), startOf(twoMembers)))
		}
	}
}

func TestFaultyUnitIsRefusedByPlanAndBeforeFirstChange(t *testing.T) {
	level.Need(t, level.Medium)
	for want, dropIn := range map[string]string{
		"force-new-cluster":    "Environment=ETCD_FORCE_NEW_CLUSTER=true",
		"from a variable":      "Environment=DAEMON_ARGS=--initial-cluster-state=new",
		"unsets initial-":      "UnsetEnvironment=ETCD_INITIAL_CLUSTER_STATE",
		"must set a fixed dat": "UnsetEnvironment=ETCD_DATA_DIR\nWorkingDirectory=DIR/",
	} {
		config, err := ExistingUnit(t.Context(), unitWithFiles(t, map[string]string{"sample.service": packagedUnit, "sample.service.d/a.conf": "[Service]\n" + dropIn}), (&systemctl{}).run)
		require.NoError(t, err)
		config.Rejoin = true
		synctest.Test(t, func(t *testing.T) {
			fake := clustertest.New("http://10.0.0.11:2380", sealedURL, "http://10.0.0.13:2380")
			fake.SetName(2, "cp-2")
			fake.Kill(2)
			j := (&supervisedHost{t: t, cluster: fake, config: config}).joiner()
			plan, err := j.Plan(t.Context(), sealedURL)
			require.NoError(t, err)
			assert.Equal(t, member.DoRefuse, plan.Do)
			require.ErrorContains(t, plan.Why, want)
			_, err = j.Join(t.Context(), sealedURL)
			require.ErrorContains(t, err, want)
			assert.Len(t, fake.Members(), 3)
		})
	}
}

func TestPlanThatRefusesReplacementOfLeaderNamesThatLeader(t *testing.T) {
	files := map[string]string{"sample.service": packagedUnit, "sample.service.d/a.conf": "[Service]\nEnvironment=ETCD_FORCE_NEW_CLUSTER=true"}
	config, err := ExistingUnit(t.Context(), unitWithFiles(t, files), (&systemctl{}).run)
	require.NoError(t, err)
	config.Rejoin = true
	synctest.Test(t, func(t *testing.T) {
		fake := clustertest.New(sealedURL, "http://10.0.0.11:2380", "http://10.0.0.13:2380")
		fake.SetName(1, "cp-2")
		plan, err := (&supervisedHost{t: t, cluster: fake, config: config}).joiner().PlanReplace(t.Context(), 1, sealedURL)
		require.NoError(t, err)
		require.ErrorContains(t, plan.Why, "force-new-cluster")
		assert.EqualValues(t, 1, plan.Member.ID)
	})
}

func TestRejoinRefusesSmallQuotaBeforeRemoval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clustertest.New("http://10.0.0.11:2380", sealedURL, "http://10.0.0.13:2380")
		fake.SetName(2, "cp-2")
		fake.SetDatabase(1 << 30)
		fake.Kill(2)
		spec := hookSpec(t)
		spec.Settings = map[string]string{"quota-backend-bytes": "1000000"}
		h := &supervisedHost{t: t, cluster: fake, config: hosts(t, spec)["static pod"]}
		h.config.Rejoin = true
		_, err := h.joiner().Join(t.Context(), sealedURL)
		require.ErrorContains(t, err, "quota-backend-bytes")
		assert.Len(t, fake.Members(), 3)
	})
}

func TestSystemdRefusesDropInThatForcesNewCluster(t *testing.T) {
	unit := unitWithFiles(t, map[string]string{"sample.service.d/a.conf": "[Service]\nEnvironment=ETCD_FORCE_NEW_CLUSTER=True\n"})
	config := hookSpec(t).Systemd(unit, (&systemctl{}).run)
	assert.Regexp(t, "(?s)a.conf.*force-new-cluster", config.MayAdd(t.Context(), joiner))
	require.ErrorContains(t, config.Start(t.Context(), startOf(twoMembers)), "force-new-cluster")
	assert.NoFileExists(t, unit)
}

// otherUID returns a user that this process may give files to.
func otherUID() int { return cmp.Or(os.Geteuid(), 4321) }

func uidOf(t *testing.T, path string) int {
	t.Helper()
	var stat syscall.Stat_t
	require.NoError(t, syscall.Stat(path, &stat))
	return int(stat.Uid)
}

func TestEditStartKeepsOwnerAndMode(t *testing.T) {
	path := unitWithFiles(t, map[string]string{"sample.service": "ETCD_DATA_DIR=DIR/data\n"})
	require.NoError(t, os.Chown(path, otherUID(), -1))
	require.NoError(t, EditStart(Environment, path, nil)(t.Context(), startOf(twoMembers)))
	assert.Equal(t, otherUID(), uidOf(t, path))
	assert.EqualValues(t, 0o644, mode(t, path))
}

func TestSystemdCreatesDirectoriesForUnitUser(t *testing.T) {
	spec, dir := hookSpec(t), t.TempDir()
	spec.DataDir, spec.WALDir = dir+"/lib/etcd/", dir+"/fast/wal"
	spec.Unit = Unit{EnvironmentFile: dir + "/etc/etcd/env", User: strconv.Itoa(otherUID())}
	config := spec.Systemd(dir+"/sample.service", (&systemctl{}).run)
	require.NoError(t, config.MayAdd(t.Context(), joiner))
	assert.Empty(t, names(t, dir))
	require.NoError(t, config.Start(t.Context(), startOf(twoMembers)))
	for _, path := range []string{spec.DataDir, dir + "/fast"} {
		assert.Equal(t, otherUID(), uidOf(t, path))
		assert.EqualValues(t, 0o700, mode(t, path).Perm())
	}
	assert.Equal(t, fileMode, mode(t, spec.Unit.EnvironmentFile))
}

func FuzzExistingUnit(f *testing.F) {
	f.Add("--name=a $DAEMON_ARGS", "DAEMON_ARGS=--initial-cluster-state new\nETCD_NAME=")
	f.Add("--name ${A} \\\n--pre-vote", "A=b\r\nETCD_INITIAL_CLUSTER='a=http://a:1'")
	f.Add("--wal-dir=${STATE_DIRECTORY}/wal --name ${HOME}\nStateDirectory=a:b\nUser=0\n[Install]\nAlias=other.service", "")
	f.Add("$A --wal-dir $B\nPassEnvironment=A B ETCD_NAME\nExecStartPre=/systemctl set-environment C=1", "")
	f.Add("\nExecStart=\n"+scriptUnit, "[Member]\na.b='\n'")
	f.Fuzz(func(t *testing.T, flags, env string) {
		unit := editedUnit{unitWithFiles(t, map[string]string{"sample.service": packagedUnit + "ExecStart=\nExecStart=/etcd " + flags, "sample": env})}
		if files, err := unit.filesFor(t.Context(), hookCall{start: startOf(twoMembers)}); err == nil {
			after, err := unit.preview(files)
			require.NoError(t, err)
			assert.Equal(t, twoMembers, after.spec.InitialCluster)
		}
	})
}

func TestInterruptedCommandIsCancellationOnlyIfContextEnds(t *testing.T) {
	killed := Exec(t.Context(), "sh", "-c", "kill -TERM $$")
	require.ErrorContains(t, killed, "signal: terminated")
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Millisecond, cancel)
		require.ErrorIs(t, interruption(ctx, killed), context.Canceled)
	})
	ctx, cancel := context.WithCancel(t.Context())
	time.AfterFunc(50*time.Millisecond, cancel)
	require.EqualError(t, Exec(ctx, "sleep", "60"), "sleep 60: context canceled")
}

func TestFailedEnablePreventsOnlyStartOfNewMember(t *testing.T) {
	failure, fake := errors.New("the alias exists"), &systemctl{}
	run := func(ctx context.Context, name string, args ...string) error {
		err := fake.run(ctx, name, args...)
		if args[0] == "enable" {
			return failure
		}
		return err
	}
	edited, err := ExistingUnit(t.Context(), unitWithFiles(t, map[string]string{"sample.service": packagedUnit}), run)
	require.NoError(t, err)
	for _, start := range []func(context.Context, member.StartSpec) error{
		edited.Start,
		hookSpec(t).Systemd(unitWithFiles(t, nil), run).Start,
		hookSpec(t).ConfigFile(t.TempDir()+"/etcd.yml", SystemdRun("sample.service", run), nil).Start,
	} {
		spec := startOf(twoMembers)
		require.ErrorIs(t, start(t.Context(), spec), failure)
		assert.NotContains(t, fake.takeCalls(), "systemctl restart --no-block sample.service")
		spec.Restart = true
		for _, verb := range []string{"restart", "start"} {
			assert.Contains(t, warningsDuring(t, func(ctx context.Context) { require.NoError(t, start(ctx, spec)) }), failure.Error())
			assert.Contains(t, fake.takeCalls(), "systemctl "+verb+" --no-block sample.service")
		}
	}
}

func TestRestartWithHiddenDataReportsNoLoss(t *testing.T) {
	dir := t.TempDir()
	for _, config := range mountingHosts(t, dir, "TemporaryFileSystem="+dir) {
		start := startOf(twoMembers)
		own := cluster.Member{ID: start.MemberID, PeerURLs: start.PeerURLs, ClientURLs: []string{"http://10.0.0.12:2379"}}
		require.NoError(t, config.Start(t.Context(), start))
		require.NoError(t, config.HostFile.Seal(t.Context(), own, hostfile.KeepRunning))
		start.Members = []cluster.Member{own}
		assert.NotContains(t, warningsDuring(t, func(ctx context.Context) { require.NoError(t, config.Start(ctx, start)) }), "lacks its data")
	}
}

func TestUnitsUserOwnsDataAndParentOfLogInEachLayout(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	for _, layout := range [][2]string{{"/etcd/data", "/etcd/wal"}, {"/etcd", "/etcd/wal"}, {"/etcd", "/etcd/member/wal"}, {"/etcd", "/a/wal"}} {
		spec, dir := hookSpec(t), t.TempDir()
		spec.DataDir, spec.WALDir, spec.Unit.User = dir+layout[0], dir+layout[1], strconv.Itoa(otherUID())
		require.NoError(t, spec.Systemd(dir+"/sample.service", (&systemctl{}).run).Start(t.Context(), startOf(twoMembers)))
		assert.Equal(t, otherUID(), uidOf(t, spec.DataDir), layout)
		assert.Equal(t, otherUID(), uidOf(t, filepath.Dir(spec.WALDir)), layout)
	}
}

// The loop stands for a server. It ends when its output is closed.
func TestExistingUnitReturnsIfItsScriptLeavesProcessRunning(t *testing.T) {
	level.Need(t, level.Medium)
	const server = "(for i in $(seq 90); do sleep 1; echo; done)"
	for script, want := range map[string]version.Version{
		server + "; true": {},
		"echo etcd Version: 3.5.37; " + server + " &": version.MustParse("3.5.37"),
	} {
		dir := t.TempDir()
		require.NoError(t, os.WriteFile(dir+"/etcd", []byte("#!/bin/sh\n"+script+"\n"), 0o700))
		unit := "[Service]\nExecStart=" + dir + "/etcd\nEnvironment=ETCD_DATA_DIR=" + dir + "/data\n"
		require.NoError(t, os.WriteFile(dir+"/sample.service", []byte(unit), 0o600))
		began := time.Now()
		config, err := ExistingUnit(t.Context(), dir+"/sample.service", (&systemctl{}).run)
		require.NoError(t, err)
		assert.Equal(t, want, config.ServerVersion)
		assert.Less(t, time.Since(began), 80*time.Second)
	}
}
