package manifest

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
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
	"github.com/etcdjoin/etcdjoin/manifest/internal/finding"
	"github.com/etcdjoin/etcdjoin/manifest/internal/fspath"
	"github.com/etcdjoin/etcdjoin/manifest/internal/kubelet"
	"github.com/etcdjoin/etcdjoin/manifest/internal/systemd"
	"github.com/etcdjoin/etcdjoin/member"
)

// assertMismatch asserts that each hook names the cause, and that only the add can be refused.
func assertMismatch(t *testing.T, config member.Config, cause string, refusesAdd bool) {
	t.Helper()
	var err error
	warned := warningsDuring(t, func(ctx context.Context) { err = config.MayAdd(ctx, joiner) })
	if refusesAdd {
		require.ErrorContains(t, err, cause)
	} else {
		require.NoError(t, err)
		assert.Contains(t, warned, cause)
	}
	if strings.Contains(cause, "masks") || strings.Contains(cause, "also describes") {
		succession := asCommand(beforeRemovalOf(t.Context(), joiner))
		assert.ErrorContains(t, config.MayAdd(succession, joiner), cause, "the running voter would be removed in vain")
	}
	restart := startOf(twoMembers)
	restart.Restart = true
	for _, call := range []func(context.Context) error{
		func(ctx context.Context) error {
			return config.HostFile.Check(ctx, cluster.Member{ID: restart.MemberID, Name: joiner.Name, PeerURLs: joiner.PeerURLs})
		},
		func(ctx context.Context) error { return config.Start(ctx, restart) },
		config.Stop,
	} {
		assert.Contains(t, warningsDuring(t, func(ctx context.Context) { require.NoError(t, call(ctx)) }), cause)
	}
}

// withSearchPath writes files to dir, and uses its folders etc and lib as the search path of systemd.
func withSearchPath(t *testing.T, files map[string]string) (dir string) {
	t.Helper()
	dir = filepath.Dir(unitWithFiles(t, files))
	original := systemd.SearchPath
	systemd.SearchPath = []string{fspath.InRoot(dir + "/etc"), fspath.InRoot(dir + "/lib")}
	t.Cleanup(func() { systemd.SearchPath = original })
	return dir
}

func TestUnitThatOnlySystemdCanReadRefusesOnlyAdd(t *testing.T) {
	level.Need(t, level.Medium)
	const start = "[Service]\nExecStart=DIR/etcd --data-dir=DIR/data"
	for _, tc := range []struct {
		cause, named, other   string
		refusesAdd, knowsData bool
	}{
		{"${HOME}", start + "${HOME}\nUser=from-ldap", "", true, false},
		{"--wal-dir has", start + " --wal-dir $WAL\nPassEnvironment=WAL", "", true, false},
		{"$MORE may hold", start + " $MORE\nPassEnvironment=MORE", "", true, true},
		{"through /bin/sh", start, "[Service]\nExecStart=/bin/sh -c etcd", true, true},
		{"--log-outputs has", start + " --log-outputs=/${INVOCATION_ID}", "", false, true},
		{"${SUFFIX}", start + "${SUFFIX}", "", false, true},
		{"masks the unit", start, "-", false, true},
	} {
		t.Run(tc.cause, func(t *testing.T) {
			files := map[string]string{"lib/sample.service": tc.named}
			if tc.other != "" {
				files["etc/sample.service"] = strings.TrimPrefix(tc.other, "-")
			}
			config, err := ExistingUnit(t.Context(), withSearchPath(t, files)+"/lib/sample.service", (&systemctl{}).run)
			require.NoError(t, err)
			data, err := config.DataDir.Inspect(t.Context())
			require.NoError(t, err)
			assert.Equal(t, tc.knowsData, data.Kind != cluster.DataUnknown)
			if tc.refusesAdd {
				_, err = Founding{Name: joiner.Name, PeerURLs: joiner.PeerURLs}.Ensure(t.Context(), config)
				require.ErrorContains(t, err, tc.cause)
			}
			assertMismatch(t, config, tc.cause, tc.refusesAdd)
		})
	}
}

func TestNamedPipeAmongFilesOfUnitIsRefusedWithoutWaiting(t *testing.T) {
	for _, name := range []string{"sample.service", "sample.service.d/a.conf", "etcd.env", "etcd.yml"} {
		unit := unitWithFiles(t, map[string]string{
			"sample.service":          "[Service]\nEnvironmentFile=DIR/etcd.env\nExecStart=DIR/etcd --config-file=DIR/etcd.yml\n",
			"sample.service.d/a.conf": "", "etcd.env": "", "etcd.yml": "data-dir: DIR/data\n",
		})
		pipe := filepath.Join(filepath.Dir(unit), name)
		require.NoError(t, os.Remove(pipe))
		require.NoError(t, syscall.Mkfifo(pipe, 0o600))

		_, err := ReadUnit(os.DirFS("/"), unit)
		assert.ErrorContains(t, err, name+": is a named pipe")
		config, err := ExistingUnit(t.Context(), unit, new(systemctl).run)
		if err == nil {
			err = config.MayAdd(t.Context(), joiner)
		}
		assert.ErrorContains(t, err, name+": is a named pipe")
	}
}

func TestUnitIsReadIfDropInIsMaskedOrItsDirectoryIsNamedPipe(t *testing.T) {
	const text = "[Service]\nExecStart=DIR/etcd --data-dir=DIR/data\n"
	masked, piped := unitWithFiles(t, map[string]string{"sample.service": text}), unitWithFiles(t, map[string]string{"sample.service": text})
	require.NoError(t, os.Mkdir(masked+".d", 0o700))
	require.NoError(t, os.Symlink(os.DevNull, masked+".d/a.conf"))
	require.NoError(t, syscall.Mkfifo(piped+".d", 0o600))
	for _, unit := range []string{masked, piped} {
		config, err := ExistingUnit(t.Context(), unit, new(systemctl).run)
		require.NoError(t, err)
		assert.NoError(t, config.MayAdd(t.Context(), joiner))
	}
}

func TestHiddenUnitIsFollowedOrRefused(t *testing.T) {
	dir := withSearchPath(t, map[string]string{
		"lib/sample.service":         "[Service]\nExecStart=DIR/etcd --data-dir=DIR/packaged",
		"etc/sample.service":         "[Service]\nExecStart=DIR/etcd\n[Install]\nAlias=alias.service",
		"etc/alias.service.d/a.conf": "[Service]\nEnvironment=ETCD_DATA_DIR=DIR/data",
	})
	hidden, hiding, run := dir+"/lib/sample.service", dir+"/etc/sample.service", (&systemctl{}).run
	config, err := ExistingUnit(t.Context(), hidden, run)
	require.NoError(t, err)
	assert.Equal(t, DataDir{Dir: dir + "/data"}, config.DataDir)
	require.NoError(t, config.Start(t.Context(), startOf(twoMembers)))
	assert.Contains(t, read(t, hiding), twoMembers)
	assert.NotContains(t, read(t, hidden), twoMembers)

	assert.Contains(t, warningsDuring(t, func(ctx context.Context) {
		require.NoError(t, EditStart(SystemdUnit, hidden, nil)(ctx, startOf(twoMembers)))
	}), "systemd runs "+hiding)
	assertMismatch(t, hookSpec(t).Systemd(hidden, run), "systemd runs "+hiding, true)
	assertMismatch(t, hookSpec(t).Systemd(dir+"/sample.service", run), "systemd runs "+hiding, false)
}

func TestStopRestoresLinkThatDisableDeletes(t *testing.T) {
	dir := withSearchPath(t, map[string]string{"opt/v3.service": "[Service]\nExecStart=DIR/etcd --data-dir=DIR/data", "etc/other": ""})
	link := dir + "/etc/sample.service"
	require.NoError(t, os.Symlink("../opt/v3.service", link))
	for want, failure := range map[string]error{"disable daemon-reload stop": nil, "disable": context.Canceled} {
		var verbs []string
		config, err := ExistingUnit(t.Context(), link, func(_ context.Context, _ string, args ...string) error {
			if verbs = append(verbs, args[0]); args[0] == "disable" {
				require.NoError(t, os.Remove(link))
			}
			return failure
		})
		require.NoError(t, err)
		require.NoError(t, config.MayAdd(t.Context(), joiner))
		require.ErrorIs(t, config.Stop(t.Context()), failure)
		assert.Equal(t, want, strings.Join(verbs, " "))
		target, err := os.Readlink(link)
		require.NoError(t, err)
		assert.Equal(t, "../opt/v3.service", target)
	}
}

func TestSecondFileOfPodRefusesAddIfKubeletRunsIt(t *testing.T) {
	spec := hookSpec(t)
	pod := []byte(handWrittenFiles(spec.DataDir)[StaticPod])
	for other, refusesAdd := range map[string]bool{"etcd.yaml.bak": true, "etcd.yml": true, "etcd.bak": false} {
		path := dirWithFiles(t, map[string][]byte{"etcd.yaml": pod, other: pod}) + "/etcd.yaml"
		config, err := ExistingPod(path)
		require.NoError(t, err)
		assertMismatch(t, config, other+" also describes", refusesAdd)
		assertMismatch(t, spec.StaticPod(path), other+" also describes", refusesAdd)
	}

	changed := func(from, to string) []byte { return []byte(strings.Replace(string(pod), from, to, 1)) }
	dir := dirWithFiles(t, map[string][]byte{
		"etcd.yaml": pod, ".hidden": pod, "folder/etcd.yaml": pod, "name": changed("{name: etcd", "{name: events"),
		"namespace": changed(", namespace: kube-system", ""), "syntax": changed("spec:", "spec: ["), "type": changed("    - etcd", "    - 1"),
		"incomplete": changed("{name: data, hostPath", "{name: other, hostPath"),
	})
	require.NoError(t, os.Symlink("etcd.yaml", dir+"/link"))
	assert.Empty(t, podMismatches(dir+"/etcd.yaml")())
}

func TestIncompletePodRefusesOnlyAdd(t *testing.T) {
	pod := handWrittenFiles(t.TempDir())[StaticPod]
	for cause, text := range map[string]string{
		"metadata.name":             strings.Replace(pod, "{name: etcd, ", "{", 1),
		"the name of a container":   strings.Replace(pod, "- name: etcd\n    image", "- image", 1),
		"the image of a container":  strings.Replace(pod, "  volumes:", "  - name: sidecar\n  volumes:", 1),
		`the mounted volume "logs"`: strings.Replace(pod, "  volumes:", "    - {name: logs, mountPath: /logs}\n  volumes:", 1),
	} {
		config, err := ExistingPod(dirWithFiles(t, map[string][]byte{"etcd.yaml": []byte(text)}) + "/etcd.yaml")
		require.NoError(t, err)
		assertMismatch(t, config, "lacks "+cause+", so the kubelet skips the pod", true)
	}
}

func TestPodWithSidecarAndVolumesOfOtherTypesHasNoMismatch(t *testing.T) {
	const sidecar = "  - {name: sidecar, image: a, volumeMounts: [{name: logs, mountPath: /logs}]}\n"
	const volumes = "  volumes:\n  - {name: logs, emptyDir: {}}\n  - {name: unused, emptyDir: {}}"
	pod := strings.Replace(handWrittenFiles(t.TempDir())[StaticPod], "  volumes:", sidecar+volumes, 1)
	assert.Empty(t, podMismatches(dirWithFiles(t, map[string][]byte{"etcd.yaml": []byte(pod)})+"/etcd.yaml")())
}

func TestHiddenFileForPodOfSpecRefusesOnlyAdd(t *testing.T) {
	spec, dir := hookSpec(t), t.TempDir()
	assertMismatch(t, spec.StaticPod(dir+"/.etcd.yaml"), "is hidden, so the kubelet ignores it", true)
	assert.Empty(t, spec.podMismatches(dir+"/.manifests/etcd.yaml")(), "only the name of the file counts")
}

func TestPodWithVariableInPathOfDataRefusesOnlyAdd(t *testing.T) {
	pod := handWrittenFiles(t.TempDir())[StaticPod]
	for cause, text := range map[string]string{
		"$(WAL)":  strings.Replace(pod, "    - etcd\n", "    - etcd\n    - --wal-dir=$(WAL)\n", 1),
		"$(NODE)": strings.Replace(pod, "mountPath:", "subPathExpr: $(NODE), mountPath:", 1),
	} {
		config, err := ExistingPod(dirWithFiles(t, map[string][]byte{"etcd.yaml": []byte(text)}) + "/etcd.yaml")
		require.NoError(t, err)
		assert.Equal(t, unknownDataDir{}, config.DataDir)
		assertMismatch(t, config, cause, true)
	}
}

func TestLeaveWarnsOfSecondFileOfPod(t *testing.T) {
	spec := hookSpec(t)
	pod := []byte(handWrittenFiles(spec.DataDir)[StaticPod])
	config, err := ExistingPod(dirWithFiles(t, map[string][]byte{"etcd.yaml": pod, "etcd.yaml.bak": pod}) + "/etcd.yaml")
	require.NoError(t, err)
	var events string
	config.Observe = func(e member.Event) { events += e.Text + "\n" }
	synctest.Test(t, func(t *testing.T) {
		require.NoError(t, member.Leave(t.Context(), clustertest.New("http://10.0.0.11:2380", sealedURL, "http://10.0.0.13:2380"), 2, config))
	})
	assert.Contains(t, events, "etcd.yaml.bak")
}

func TestMergeKeyThatPreventsEditRefusesOnlyAdd(t *testing.T) {
	spec := hookSpec(t)
	text := "all: &all {initial-cluster-state: new}\n" + handWrittenFiles(spec.DataDir)[ConfigFile] + "<<: *all\n"
	config, err := ExistingUnit(t.Context(), unitWithFiles(t, map[string]string{"sample.service": "[Service]\nExecStart=DIR/etcd --config-file DIR/etcd.yml", "etcd.yml": text}), (&systemctl{}).run)
	require.NoError(t, err)
	require.ErrorContains(t, config.MayAdd(t.Context(), joiner), "merge key")
	withData(t, spec)
	assert.Contains(t, warningsDuring(t, func(ctx context.Context) { require.NoError(t, config.Start(ctx, startOf(twoMembers))) }), "merge key")
}

func FuzzPodKey(f *testing.F) {
	seedFiles(f, StaticPod)
	f.Fuzz(func(t *testing.T, data []byte) {
		key := kubelet.PodKey(data)
		if r, err := Read(StaticPod, "", data); err == nil && key != "" {
			require.True(t, strings.HasSuffix(key, "/"+cmp.Or(r.Spec.Pod.Name, podName)), key)
		}
	})
}

func TestRefusalOfDNSPeerURLNamesFileAndWorkingRemedy(t *testing.T) {
	const listen = "ETCD_LISTEN_PEER_URLS=http://10.0.0.2:2380\nETCD_LISTEN_CLIENT_URLS=http://10.0.0.2:2379\nETCD_ADVERTISE_CLIENT_URLS=http://10.0.0.2:2379\n"
	named := cluster.Member{Name: "b", PeerURLs: []string{"http://b.example:2380"}}
	mayAdd := func(peerURLInFile string) (unit string, _ error) {
		unit = unitWithFiles(t, map[string]string{
			"sample.service": "[Service]\nEnvironmentFile=DIR/env\nExecStart=DIR/etcd --data-dir=DIR/data",
			"env":            listen + "ETCD_INITIAL_ADVERTISE_PEER_URLS=" + peerURLInFile + "\n",
		})
		config, err := ExistingUnit(t.Context(), unit, (&systemctl{}).run)
		require.NoError(t, err)
		return unit, config.MayAdd(t.Context(), named)
	}
	unit, err := mayAdd("http://10.0.0.2:2380")
	require.ErrorContains(t, err, filepath.Dir(unit)+"/env:2: ETCD_LISTEN_CLIENT_URLS needs")
	require.ErrorContains(t, err, "write the new peer URL into its initial-advertise-peer-urls")
	_, err = mayAdd(named.PeerURLs[0])
	assert.NoError(t, err)
}

func TestHooksNameDropInThatHasFaultyLine(t *testing.T) {
	for _, flags := range []string{"$MORE", "--wal-dir=${MORE}", "--listen-peer-urls=http://10.9.9.9:2380"} {
		config, err := ExistingUnit(t.Context(), unitWithFiles(t, map[string]string{
			"sample.service":          packagedUnit + "PassEnvironment=MORE",
			"sample.service.d/a.conf": "[Service]\nExecStart=\nExecStart=DIR/etcd " + flags,
		}), new(systemctl).run)
		require.NoError(t, err)
		assert.ErrorContains(t, config.MayAdd(t.Context(), joiner), "/a.conf:3: ", flags)
	}
}

func TestAdviceForRuntimeMaskHasRuntimeFlag(t *testing.T) {
	found := searchPathMismatches(systemd.Unit{Mask: "run/systemd/system/etcd.service"}, true)
	require.Len(t, found, 1)
	assert.ErrorContains(t, found[0], "systemctl unmask --runtime etcd.service")
}

func TestUnitOfUserWithUnknownPathOfDataRefusesOnlyAdd(t *testing.T) {
	const unit = ".config/systemd/user/sample.service"
	for flags, hidesData := range map[string]bool{
		"": true, "--data-dir=%S/etcd": true, "--data-dir=data": true, "--data-dir=DIR/data --wal-dir=wal": true,
		"--data-dir=DIR/data --client-crl-file=crl": false,
	} {
		home := filepath.Dir(unitWithFiles(t, map[string]string{unit: "[Service]\nExecStart=DIR/etcd " + flags}))
		config, err := ExistingUnit(t.Context(), filepath.Join(home, unit), new(systemctl).run)
		require.NoError(t, err, flags)
		assert.Equal(t, hidesData, config.DataDir == unknownDataDir{}, flags)
		assertMismatch(t, config, "only systemd can look up", hidesData)
	}
}

func TestFaultyFormerKeyRefusesAddOnlyIfInstalledReleaseIsLikelyToReadIt(t *testing.T) {
	const from33 = "log-output: default"
	hostWith := func(release, line string) member.Config {
		unit := unitWithFiles(t, map[string]string{
			"sample.service": "[Service]\nExecStart=DIR/etcd --config-file=DIR/etcd.yml",
			"etcd.yml":       "data-dir: DIR/data\n" + line,
			"etcd":           "#!/bin/sh\necho etcd Version: " + release,
		})
		require.NoError(t, os.Chmod(filepath.Dir(unit)+"/etcd", 0o700))
		config, err := ExistingUnit(t.Context(), unit, new(systemctl).run)
		require.NoError(t, err)
		return config
	}
	assertMismatch(t, hostWith("3.4.23", from33), "key log-output must be a list", true)
	assertMismatch(t, hostWith("unknown", from33), "later releases ignore it", false)
	assertMismatch(t, hostWith("unknown", "experimental-watch-progress-notify-interval: 5s"), "whole nanoseconds", true)
	assert.Empty(t, warningsDuring(t, func(ctx context.Context) { require.NoError(t, hostWith("3.5.16", from33).MayAdd(ctx, joiner)) }))
}

func TestAddIsRefusedOnlyIfPodCertainlyLosesItsData(t *testing.T) {
	const pod = `{apiVersion: v1, kind: Pod, metadata: {name: etcd}, spec: {volumes: [{name: data, VOLUME}],
  containers: [{name: etcd, image: "etcd:3.7.3", command: [etcd, --data-dir=/data/etcd], volumeMounts: [{name: data, mountPath: PATH}]}]}}`
	for _, tc := range []struct {
		volume, path string
		refused      bool
	}{
		{"emptyDir: {}", "/data", true},
		{"hostPath: {path: /srv}", "/other", true},
		{"hostPath: {path: /srv}", "/data", false},
		{"nfs: {server: a, path: /srv}", "/data", false},
	} {
		settings, err := location{form: StaticPod}.parse([]byte(strings.NewReplacer("VOLUME", tc.volume, "PATH", tc.path).Replace(pod)))
		require.NoError(t, err)
		if err := cmp.Or(finding.Faults(settings.view().checkMounts())...); tc.refused {
			assert.ErrorContains(t, err, "would lose its data with the pod", tc)
		} else {
			assert.NoError(t, err, tc)
		}
	}
}

func TestAddIsRefusedIfUnitDeletesDataAtEachStop(t *testing.T) {
	for option, refused := range map[string]bool{"PrivateTmp=yes": true, "PrivateTmp=no": false} {
		unit := "[Service]\n" + option + "\nExecStart=/missing/etcd --data-dir=/var/tmp/etcdjoin-missing\n"
		config, err := ExistingUnit(t.Context(), unitWithFiles(t, map[string]string{"sample.service": unit}), (&systemctl{}).run)
		require.NoError(t, err)
		if err := config.MayAdd(t.Context(), joiner); refused {
			assert.ErrorContains(t, err, "would lose its data at each stop")
		} else {
			assert.NoError(t, err)
		}
	}
}

// unitOfRelease returns the hooks of a unit whose program reports the release.
func unitOfRelease(t *testing.T, release, flags, variables, keys string) member.Config {
	t.Helper()
	unit := unitWithFiles(t, map[string]string{
		"sample.service": "[Service]\nEnvironmentFile=DIR/etcd.env\nExecStart=DIR/etcd " + flags + "\n",
		"etcd.env":       "ETCD_DATA_DIR=DIR/data\n" + variables + "\n",
		"etcd.yml":       "data-dir: DIR/data\n" + keys + "\n",
		"etcd":           "#!/bin/sh\necho etcd Version: " + release,
	})
	require.NoError(t, os.Chmod(filepath.Dir(unit)+"/etcd", 0o700))
	config, err := ExistingUnit(t.Context(), unit, new(systemctl).run)
	require.NoError(t, err)
	return config
}

// The package was upgraded, and the voter still runs the former program.
func TestRunningVoterIsKeptIfInstalledReleaseExitsOnSettingOfUnit(t *testing.T) {
	level.Need(t, level.Medium)
	for _, tc := range []struct{ setting, release, flags, variables, keys string }{
		{setting: "enable-v2", release: "3.6.18", flags: "--enable-v2=false"},
		{setting: "experimental-initial-corrupt-check", release: "3.7.5", flags: "--experimental-initial-corrupt-check=true"},
		{setting: "capnslog", release: "3.5.37", variables: "ETCD_LOGGER=capnslog"},
		{setting: "capnslog", release: "3.5.37", flags: "--config-file=DIR/etcd.yml", keys: "logger: capnslog"},
		{setting: "not-yet", release: "3.7.5", flags: "--v2-deprecation=not-yet"},
		{setting: "write-only-skip-check", release: "3.5.31", flags: "--config-file=DIR/etcd.yml", keys: "v2-deprecation: write-only-skip-check"},
	} {
		t.Run(tc.setting, func(t *testing.T) {
			config := unitOfRelease(t, tc.release, tc.flags, tc.variables, tc.keys)
			assert.ErrorContains(t, config.MayAdd(asCommand(beforeRemovalOf(t.Context(), joiner)), joiner), tc.setting)
			for _, call := range []func(context.Context) context.Context{asCommand, func(ctx context.Context) context.Context { return beforeRemovalOf(ctx, joiner) }} {
				warned := warningsDuring(t, func(ctx context.Context) { require.NoError(t, config.MayAdd(call(ctx), joiner)) })
				assert.Regexp(t, tc.setting+".*your build of etcd", warned)
				assert.NotContains(t, warned, "ignores")
			}
		})
	}
}

func TestRefusalOfFlagNamesItsSuccessorOnlyIfInstalledReleaseHasOneThatIsUnset(t *testing.T) {
	level.Need(t, level.Medium)
	const (
		remove   = "remove or correct that setting"
		allGates = ", and list all feature gates in that one setting, separated by commas"
	)
	for name, tc := range map[string]struct{ release, flags, hint string }{
		"renamed":          {release: "3.7.5", flags: "--experimental-corrupt-check-time=5m", hint: "rename it to --corrupt-check-time"},
		"renamed by 3.5":   {release: "3.5.37", flags: "--log-output stderr", hint: "rename it to --log-outputs"},
		"downgrade":        {release: "3.5.37", flags: "--corrupt-check-time=5m", hint: "rename it to --experimental-corrupt-check-time"},
		"gate":             {release: "3.7.5", flags: "--experimental-initial-corrupt-check", hint: "replace it with --feature-gates=InitialCorruptCheck=true" + allGates},
		"disabled gate":    {release: "3.7.5", flags: "--experimental-initial-corrupt-check=false", hint: "replace it with --feature-gates=InitialCorruptCheck=false" + allGates},
		"no successor":     {release: "3.6.18", flags: "--enable-v2=false", hint: remove},
		"removed value":    {release: "3.5.37", flags: "--logger=capnslog", hint: remove},
		"successor is set": {release: "3.7.5", flags: "--experimental-corrupt-check-time=5m --corrupt-check-time=5m", hint: remove},
	} {
		t.Run(name, func(t *testing.T) {
			err := unitOfRelease(t, tc.release, tc.flags, "", "").MayAdd(asCommand(beforeRemovalOf(t.Context(), joiner)), joiner)
			require.ErrorIs(t, err, ErrUnsupported)
			assert.ErrorContains(t, err, "and exits. Next: "+tc.hint+"; if your build of etcd accepts it")
		})
	}
}

func TestSettingThatInstalledReleaseAcceptsOrIgnoresIsNotReported(t *testing.T) {
	level.Need(t, level.Medium)
	for name, tc := range map[string]struct{ release, flags, variables, keys string }{
		"known flag":        {release: "3.5.37", flags: "--enable-v2=false"},
		"flag of a vendor":  {release: "3.6.18", flags: "--vendor-option=1"},
		"mistyped flag":     {release: "3.7.5", flags: "--experimental-corupt-check-time=5m"}, // it could be a vendor's flag too
		"unknown release":   {release: "9.9.9", flags: "--enable-v2=false"},
		"ignored variables": {release: "3.7.5", variables: "ETCD_ENABLE_V2=true\nETCD_PROXY=off"},
		"ignored keys":      {release: "3.7.5", flags: "--config-file=DIR/etcd.yml", keys: "enable-v2: true\ndiscovery-fallback: proxy"},
		"overwritten value": {release: "3.7.5", flags: "--config-file=DIR/etcd.yml", keys: "v2-deprecation: not-yet"},
		"variable and file": {release: "3.7.5", flags: "--config-file=DIR/etcd.yml", variables: "ETCD_LOGGER=capnslog"},
		"key of the sample": {release: "3.6.18", flags: "--config-file=DIR/etcd.yml", keys: "discovery-fallback: proxy"},

		"current keys":               {release: "3.7.5", flags: "--config-file=DIR/etcd.yml", keys: "snapshot-catchup-entries: 1\npeer-transport-security: {skip-client-san-verification: true}"},
		"misspelt and current key":   {release: "3.7.5", flags: "--config-file=DIR/etcd.yml", keys: "snapshot-catch-up-entries: 1\nsnapshot-catchup-entries: 1"},
		"misspelt key and its gate":  {release: "3.7.5", flags: "--config-file=DIR/etcd.yml", keys: "initial-corrupt-check: true\nfeature-gates: InitialCorruptCheck=true"},
		"misspelt key without value": {release: "3.7.5", flags: "--config-file=DIR/etcd.yml", keys: "snapshot-catch-up-entries:"},
		"key of another program":     {release: "3.7.5", flags: "--config-file=DIR/etcd.yml", keys: "vendor-option: 1"},

		"former variable with effect": {release: "3.6.18", variables: "ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK=true"},
		"former key with effect":      {release: "3.6.18", flags: "--config-file=DIR/etcd.yml", keys: "experimental-compaction-batch-limit: 500"},
		"former and current name":     {release: "3.7.5", variables: "ETCD_EXPERIMENTAL_CORRUPT_CHECK_TIME=5m\nETCD_CORRUPT_CHECK_TIME=5m"},
		"other name is only a flag":   {release: "3.5.37", flags: "--config-file=DIR/etcd.yml", keys: "peer-transport-security: {skip-client-san-verification: true}"},
		"former name without value":   {release: "3.7.5", variables: "ETCD_EXPERIMENTAL_CORRUPT_CHECK_TIME="},
		"former name, future release": {release: "9.9.9", variables: "ETCD_EXPERIMENTAL_CORRUPT_CHECK_TIME=5m"},
	} {
		t.Run(name, func(t *testing.T) {
			config := unitOfRelease(t, tc.release, tc.flags, tc.variables, tc.keys)
			assert.Empty(t, warningsDuring(t, func(ctx context.Context) { require.NoError(t, config.MayAdd(ctx, joiner)) }))
			assert.NoError(t, config.MayAdd(asCommand(beforeRemovalOf(t.Context(), joiner)), joiner))
		})
	}
}

func TestSettingThatInstalledReleaseKnowsByAnotherNameCausesWarningWithThatName(t *testing.T) {
	level.Need(t, level.Medium)
	const inFile = "--config-file=DIR/etcd.yml"
	for _, tc := range []struct{ release, flags, variables, keys, hint string }{
		{release: "3.7.5", variables: "ETCD_EXPERIMENTAL_CORRUPT_CHECK_TIME=5m", hint: "rename it to ETCD_CORRUPT_CHECK_TIME$"},
		{release: "3.5.37", variables: "ETCD_CORRUPT_CHECK_TIME=5m", hint: "rename it to ETCD_EXPERIMENTAL_CORRUPT_CHECK_TIME$"},
		{release: "3.7.5", flags: inFile, keys: "experimental-corrupt-check-time: 5000000000", hint: "rename it to corrupt-check-time$"},
		{release: "3.5.37", flags: inFile, keys: "snapshot-catchup-entries: 100", hint: "rename it to experimental-snapshot-catch-up-entries$"},
		{release: "3.7.5", variables: "ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK=true", hint: "ETCD_FEATURE_GATES=InitialCorruptCheck=true, and list all"},
	} {
		config := unitOfRelease(t, tc.release, tc.flags, tc.variables, tc.keys)
		warned := warningsDuring(t, func(ctx context.Context) {
			require.NoError(t, config.MayAdd(asCommand(beforeRemovalOf(ctx, joiner)), joiner))
		})
		assert.Regexp(t, "(?m)etcd "+tc.release+" ignores .*"+tc.hint, warned)
	}
}

func TestUnknownKeyThatResemblesSettingCausesWarningWithKeyThatEtcdReads(t *testing.T) {
	level.Need(t, level.Medium)
	const inBlock = "replace it with the key skip-client-san-verification inside peer-transport-security$"
	for _, tc := range []struct{ release, keys, hint string }{
		{"3.7.5", "snapshot-catch-up-entries: 100", "rename it to snapshot-catchup-entries$"},
		{"3.5.37", "snapshot-catch-up-entries: 100", "rename it to experimental-snapshot-catch-up-entries$"},
		{"unknown", "snapshot-catch-up-entries: 100", "rename it to snapshot-catchup-entries$"},
		{"3.7.5", "peer-skip-client-san-verification: true", inBlock},
		{"3.7.5", "experimental-peer-skip-client-san-verification: true", inBlock},
		{"3.7.5", "peer-transport-security.skip-client-san-verification: true", inBlock},
		{"3.7.5", "initial-corrupt-check: true\nvendor-option: 1", "replace it with feature-gates: InitialCorruptCheck=true, and list all"},
	} {
		config := unitOfRelease(t, tc.release, "--config-file=DIR/etcd.yml", "", tc.keys)
		warned := warningsDuring(t, func(ctx context.Context) {
			require.NoError(t, config.MayAdd(asCommand(beforeRemovalOf(ctx, joiner)), joiner))
		})
		key, _, _ := strings.Cut(tc.keys, ":")
		assert.Regexp(t, "(?m)etcd.yml:2: .*ignores .*key "+key+". Next: "+tc.hint, warned)
	}
}

// dataVolumeOfPod ends a pod whose last container has its data in /missing.
const dataVolumeOfPod = "    volumeMounts: [{name: data, mountPath: /missing}]\n  volumes: [{name: data, hostPath: {path: /missing}}]\n"

func TestVariableOfPodCausesWarningOnlyIfReleaseOfItsTagIgnoresIt(t *testing.T) {
	for tag, ignores := range map[string]bool{"3.7.5-0": true, "3.6.18-0": false, "stable": false} {
		pod := "apiVersion: v1\nkind: Pod\nmetadata: {name: etcd}\nspec:\n  containers:\n  - name: etcd\n    image: etcd:" + tag +
			"\n    command: [etcd, --data-dir=/missing]\n    env: [{name: ETCD_EXPERIMENTAL_CORRUPT_CHECK_TIME, value: 5m}]\n" + dataVolumeOfPod
		config, err := ExistingPod(filepath.Join(dirWithFiles(t, map[string][]byte{"etcd.yaml": []byte(pod)}), "etcd.yaml"))
		require.NoError(t, err)
		warned := warningsDuring(t, func(ctx context.Context) { require.NoError(t, config.MayAdd(ctx, joiner)) })
		assert.Equal(t, ignores, strings.Contains(warned, "rename it to ETCD_CORRUPT_CHECK_TIME"), "%s: %s", tag, warned)
	}
}

func TestRunningVoterIsKeptIfCipherSuitesHaveSpaceBesideComma(t *testing.T) {
	level.Need(t, level.Medium)
	const suites = "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256, TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384"
	ctx := asCommand(beforeRemovalOf(t.Context(), joiner))
	assert.ErrorContains(t, unitOfRelease(t, "3.7.5", "", "ETCD_CIPHER_SUITES="+suites, "").MayAdd(ctx, joiner), "space beside a comma")
	inYAMLList := unitOfRelease(t, "3.7.5", "--config-file=DIR/etcd.yml", "", "cipher-suites: ["+suites+"]")
	assert.NoError(t, inYAMLList.MayAdd(ctx, joiner))
}

// etcd starts with such a list, and no certificate in use may have the padded name.
func TestSpaceInAllowedNamesOnlyWarnsBeforeStopOfRunningVoter(t *testing.T) {
	level.Need(t, level.Medium)
	config := unitOfRelease(t, "3.7.5", "", "ETCD_PEER_CERT_ALLOWED_CN=a, b", "")
	warned := warningsDuring(t, func(ctx context.Context) {
		assert.NoError(t, config.MayAdd(asCommand(beforeRemovalOf(ctx, joiner)), joiner))
	})
	assert.Contains(t, warned, "space beside a comma")
}

func TestSpaceInAllowedNamesIsReportedAndEditedOnlyIfReleaseReadsList(t *testing.T) {
	const flag = "--peer-cert-allowed-cn=a, b"
	for tag, readsList := range map[string]bool{"3.5.15": true, "3.5.14": false, "stable": false} {
		pod := []byte("apiVersion: v1\nkind: Pod\nmetadata: {name: etcd}\nspec:\n  containers:\n  - name: etcd\n    image: etcd:" + tag +
			"\n    command: [etcd, --data-dir=/missing, '" + flag + "']\n" + dataVolumeOfPod)
		path := filepath.Join(t.TempDir(), "etcd.yaml")
		require.NoError(t, os.WriteFile(path, pod, 0o600))
		config, err := ExistingPod(path)
		require.NoError(t, err)
		warned := warningsDuring(t, func(ctx context.Context) { require.NoError(t, config.MayAdd(ctx, joiner)) })
		assert.Equal(t, readsList, strings.Contains(warned, "space beside a comma"), tag)
		edited, err := Edit(StaticPod, path, pod, map[string]string{"peer-cert-allowed-cn": "a,b"})
		require.NoError(t, err)
		assert.Equal(t, readsList, !strings.Contains(string(edited), flag), tag)
	}
}

// These tests check that a ready-made config describes the server that its file starts.

// metricsURLAt returns the URL that an operation for peerURL reads.
func metricsURLAt(c member.Config, peerURL string) string {
	return hostfile.MetricsURL(c.HostFile, c.MetricsURL, []string{peerURL})
}

// assertDescribesPod starts the member, and compares the config with the file that it has written.
func assertDescribesPod(t *testing.T, config member.Config, path string) {
	t.Helper()
	before := metricsURLAt(config, sealedURL)
	require.NoError(t, config.Start(t.Context(), startOf(twoMembers)))
	written, err := ExistingPod(path)
	require.NoError(t, err)
	assert.Equal(t, written.DataDir, config.DataDir)
	assert.Equal(t, written.MetricsURL, before)
	assert.Equal(t, written.MetricsURL, metricsURLAt(config, sealedURL), "in a later call")
}

// podOfOtherHost returns the config for a pod that was copied from 10.0.0.11.
func podOfOtherHost(t *testing.T, metricsURL string) (config member.Config, path string) {
	spec, path := hookSpec(t), filepath.Join(t.TempDir(), "etcd.yaml")
	spec.MetricsURLs = []string{metricsURL}
	other := member.StartSpec{Name: "cp-1", PeerURLs: []string{"http://10.0.0.11:2380"}, InitialCluster: "cp-1=http://10.0.0.11:2380"}
	require.NoError(t, spec.StaticPod(path).Start(t.Context(), other))
	config, err := ExistingPod(path)
	require.NoError(t, err)
	return config, path
}

func TestConfigOfCopiedPodHasMetricsURLOfEditedFile(t *testing.T) {
	for _, url := range []string{"http://10.0.0.11:2381", "http://10.0.0.12:2381", "http://127.0.0.1:2381", "http://0.0.0.0:9379"} {
		config, path := podOfOtherHost(t, url)
		assertDescribesPod(t, config, path)
	}
}

func TestMetricsURLOfCopiedPodIsKeptWithoutNewAddressOrIfCallerHasSetIt(t *testing.T) {
	config, _ := podOfOtherHost(t, "http://10.0.0.11:2381")
	for _, peerURL := range []string{"http://10.0.0.11:2380", "http://peer.example:2380", "unix://peer:2380"} {
		assert.Equal(t, config.MetricsURL, metricsURLAt(config, peerURL))
	}
	for _, own := range []string{"", "http://127.0.0.1:9000"} {
		config.MetricsURL = own
		assert.Equal(t, own, metricsURLAt(config, sealedURL))
	}
}

func TestConfigOfPodFollowsOverridesAndPatches(t *testing.T) {
	// Like a JSON patch, this one fails if the pod lacks a field.
	movesVolume := func(needs string) func(*Spec) {
		return func(s *Spec) {
			move := replacing("path: "+s.DataDir, "path: "+t.TempDir())
			s.Pod.Annotations = nil
			s.Pod.Patch = func(pod []byte) ([]byte, error) {
				if !strings.Contains(string(pod), needs+":") {
					return nil, errors.New("missing path")
				}
				return move(pod)
			}
		}
	}
	for name, change := range map[string]func(*Spec){
		"volume":                movesVolume("image"),
		"volume and probe":      movesVolume("livenessProbe"),
		"volume and annotation": movesVolume("annotations"),
		"metrics URL": func(s *Spec) {
			s.OverrideIdentity, s.Settings = true, map[string]string{"listen-metrics-urls": "http://0.0.0.0:9379"}
		},
		"data directory": func(s *Spec) {
			s.OverrideIdentity, s.Pod.Patch = true, replacing("--data-dir="+s.DataDir, "--data-dir="+s.DataDir+"/data")
		},
	} {
		t.Run(name, func(t *testing.T) {
			spec, path := hookSpec(t), filepath.Join(t.TempDir(), "etcd.yaml")
			change(&spec)
			assertDescribesPod(t, spec.StaticPod(path), path)
		})
	}
}

func TestDataDirOfPodIsKeptIfPatchOnlyRewritesFlagOrIsRefused(t *testing.T) {
	const dataFlag = "    - --data-dir=/var/lib/etcd\n"
	withVariable := func(name, newFlag string) func([]byte) ([]byte, error) {
		return func(pod []byte) ([]byte, error) {
			pod, _ = replacing(dataFlag, newFlag)(pod)
			return replacing("    image:", "    env:\n    - name: "+name+"\n      value: /var/lib/etcd\n    image:")(pod)
		}
	}
	for name, patch := range map[string]func([]byte) ([]byte, error){
		"variable":        withVariable("ETCD_DATA_DIR", ""),
		"reference":       withVariable("DATA", "    - --data-dir=$(DATA)\n"),
		"two words":       replacing(dataFlag, "    - --data-dir\n    - /var/lib/etcd\n"),
		"repeated":        replacing(dataFlag, "    - --data-dir=/other\n"+dataFlag),
		"refused change":  replacing(dataFlag, "    - --data-dir=/var/lib/etcd/data\n"),
		"refused removal": replacing(dataFlag, ""),
	} {
		for _, bare := range []bool{false, true} {
			spec := hookSpec(t)
			spec.DataDir, spec.Pod.Patch, spec.Bare = "/var/lib/etcd", patch, bare
			assert.Equal(t, DataDir{Dir: spec.DataDir}, spec.StaticPod(filepath.Join(t.TempDir(), "etcd.yaml")).DataDir, name)
		}
	}
}

func TestRelativeDataDirOfUnitBeginsAtWorkingDirectoryIfThatIsKnown(t *testing.T) {
	for _, tc := range []struct{ folder, dropIn, prefix string }{
		{"", "", "/"},
		{"", "WorkingDirectory=/srv", "/srv/"},
		{"", "WorkingDirectory=~", ""},
		{"systemd/user", "", ""},
		{"systemd/user", "WorkingDirectory=/srv", "/srv/"},
	} {
		spec, unit := hookSpec(t), filepath.Join(t.TempDir(), tc.folder, "sample.service")
		spec.DataDir, spec.WALDir = "etcd/data", "etcd/wal"
		require.NoError(t, os.MkdirAll(unit+".d", 0o700))
		require.NoError(t, os.WriteFile(unit+".d/own.conf", []byte("[Service]\n"+tc.dropIn+"\n"), 0o600))
		want := DataDir{Dir: tc.prefix + spec.DataDir, WALDir: tc.prefix + spec.WALDir}
		assert.Equal(t, want, spec.Systemd(unit, (&systemctl{}).run).DataDir, "%+v", tc)
	}
}

func TestJoinWithOverrideIdentitySealsFileOrKeepsLearner(t *testing.T) {
	level.Need(t, level.Medium)
	for setting, value := range map[string]string{"initial-cluster": twoMembers, "listen-peer-urls": "http://0.0.0.0:2380"} {
		for _, form := range []Form{StaticPod, ConfigFile} {
			onSupervisedHost(t, form, func(t *testing.T, h *supervisedHost) {
				spec := h.spec
				spec.OverrideIdentity, spec.Settings = true, map[string]string{setting: value}
				ready := spec.StaticPod(h.path)
				if form == ConfigFile {
					ready = spec.ConfigFile(h.path, func(context.Context, bool) error { return nil }, nil)
				}
				h.config.HostFile, h.config.MayAdd = ready.HostFile, ready.MayAdd
				h.config.Start = func(ctx context.Context, s member.StartSpec) error { h.given.Store(&s); return ready.Start(ctx, s) }
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				_, err := h.joiner().Join(ctx, sealedURL)
				if setting != "initial-cluster" {
					require.NoError(t, err)
					assert.True(t, h.isSealed())
					return
				}
				h.requireKeptLearner(err, "OverrideIdentity replaces its initial-cluster")
				assert.False(t, member.Retryable(err))
				h.config.SkipSeal = true
				h.join(ctx)
			})
		}
	}
}

func TestConfigFileKeepsOnlyModeThatLetsItsGroupRead(t *testing.T) {
	group := os.Getegid()
	if os.Geteuid() == 0 {
		group = 4321
	}
	for set, want := range map[os.FileMode]os.FileMode{0o640: 0o640, 0o644: 0o600, 0o660: 0o600} {
		spec, path, restarted := hookSpec(t), filepath.Join(t.TempDir(), "etcd.yaml"), false
		start := func() {
			run := func(_ context.Context, restart bool) error { restarted = restart; return nil }
			require.NoError(t, spec.ConfigFile(path, run, nil).Start(t.Context(), startOf(twoMembers)))
		}
		start()
		require.NoError(t, os.Chown(path, -1, group))
		require.NoError(t, os.Chmod(path, set))
		start()
		assert.Equal(t, set != want, restarted, set)
		spec.Settings = map[string]string{"log-level": "warn"}
		start()
		info, err := os.Stat(path)
		require.NoError(t, err)
		assert.Equal(t, want, info.Mode(), set)
		if set == want {
			assert.EqualValues(t, group, info.Sys().(*syscall.Stat_t).Gid)
		}
	}
}

func TestMayAddRefusesCipherSuitesWithoutOneForHTTP2(t *testing.T) {
	const hardened = "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384"
	for kind, hooksFor := range successionHosts(t) {
		spec := hookSpec(t)
		spec.ClientTLS.Auto, spec.Settings = true, map[string]string{"cipher-suites": hardened}
		assert.ErrorContains(t, hooksFor(spec).MayAdd(t.Context(), joiner), "HTTP/2", kind)

		spec.Settings["listen-client-http-urls"] = "http://127.0.0.1:2382"
		assert.NoError(t, hooksFor(spec).MayAdd(t.Context(), joiner), kind)

		spec.Settings = map[string]string{"cipher-suites": hardened + "," + http2Suites[0]}
		assert.NoError(t, hooksFor(spec).MayAdd(t.Context(), joiner), kind)
	}
}

func TestMayAddRefusesHTTPSPeerPortOnlyIfNothingCanSetItsCertificate(t *testing.T) {
	const peerURL = "https://10.0.0.12:2380"
	const variables = "ETCD_LISTEN_PEER_URLS=" + peerURL + "\nETCD_LISTEN_CLIENT_URLS=http://10.0.0.12:2379\nETCD_ADVERTISE_CLIENT_URLS=http://10.0.0.12:2379\n"
	m := cluster.Member{Name: "m2", PeerURLs: []string{peerURL}}
	for option, refuses := range map[string]bool{
		"":                                    true,
		"Environment=ETCD_PEER_CERT_FILE=/a":  true,
		"Environment=ETCD_PEER_AUTO_TLS=true": false,
		"ExecStartPre=/bin/true":              false,
		"Environment=ETCD_PEER_CERT_FILE=/a ETCD_PEER_KEY_FILE=/b": false,
		"PassEnvironment=ETCD_PEER_CERT_FILE ETCD_PEER_KEY_FILE":   false,
	} {
		config, err := ExistingUnit(t.Context(), unitWithFiles(t, map[string]string{
			"sample.service": packagedUnit, "sample": variables, "sample.service.d/a.conf": "[Service]\n" + option + "\n",
		}), (&systemctl{}).run)
		require.NoError(t, err)
		if err := config.MayAdd(t.Context(), m); refuses {
			assert.ErrorContains(t, err, "lack a peer certificate", option)
		} else {
			assert.NoError(t, err, option)
		}
	}

	m.PeerURLs = []string{"https" + strings.TrimPrefix(ownInstalledURL, "http")}
	pod := strings.ReplaceAll(installedPod, ownInstalledURL, m.PeerURLs[0])
	for more, refuses := range map[string]bool{"": true, "    envFrom: [{configMapRef: {name: tls}}]\n": false} {
		config, err := ExistingPod(unitWithFiles(t, map[string]string{"sample.service": strings.Replace(pod, "    command:", more+"    command:", 1)}))
		require.NoError(t, err)
		err = config.MayAdd(t.Context(), m)
		assert.Equal(t, refuses, err != nil && strings.Contains(err.Error(), "lack a peer certificate"), "%s: %v", more, err)
	}
}
