package manifest

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/member"
)

// sealRunningVoter lets the hooks start a voter whose database is then locked, and returns the result of its seal.
func sealRunningVoter(t *testing.T, spec Spec, config member.Config) error {
	start := startOf("")
	start.Restart, start.InitialCluster = true, onlySelf(start)
	withData(t, spec)
	require.NoError(t, config.Start(t.Context(), start))
	return config.HostFile.Seal(t.Context(), memberOf(start), hostfile.KeepRunning)
}

func TestSealFailsIfEtcdRunsWhileItsUnitHasNoProcess(t *testing.T) {
	programs := dirWithFiles(t, map[string][]byte{"systemctl": []byte("#!/bin/sh\necho \"$UNIT_STATE\"")})
	require.NoError(t, os.Chmod(programs+"/systemctl", 0o700))
	t.Setenv("PATH", programs)
	for state, fails := range map[string]bool{
		"SubState=dead":                          true,
		"SubState=failed":                        true,
		"SubState=auto-restart":                  true,
		"SubState=running":                       false,
		"SubState=start":                         false,
		"SubState=exited":                        false,
		"SubState=dead\nJob=7":                   false,
		"SubState=dead\nFragmentPath=/etc/other": false,
	} {
		spec, unit := hookSpec(t), filepath.Join(t.TempDir(), "etcd.service")
		t.Setenv("UNIT_STATE", "FragmentPath="+unit+"\n"+state)
		config := spec.Systemd(unit, (&systemctl{}).run)
		require.NoError(t, sealRunningVoter(t, spec, config), "no server has locked the data")

		unlock := lockDatabase(t, spec)
		if err := sealRunningVoter(t, spec, config); fails {
			require.ErrorIs(t, err, hostfile.ErrUnsafeStart, state)
			assert.ErrorContains(t, err, unit+" has not started it")
		} else {
			assert.NoError(t, err, state)
		}
		unlock()
	}
}

// runWithOpenFile runs a process named etcd that has these arguments, and has opened file. dir is its working directory.
func runWithOpenFile(t *testing.T, dir, file string, args ...string) {
	runProgramWithOpenFile(t, "etcd", dir, file, os.O_RDONLY, args...)
}

func runProgramWithOpenFile(t *testing.T, name, dir, file string, flag int, args ...string) {
	fd, err := syscall.Open(file, flag|syscall.O_CLOEXEC, 0) // os.OpenFile can stat the file
	require.NoError(t, err)
	open := os.NewFile(uintptr(fd), file)
	defer open.Close()
	cmd := exec.Command("/bin/sh", append([]string{"-c", "echo; read line", name}, args...)...)
	cmd.Path = filepath.Join(t.TempDir(), name) // the name of the process
	require.NoError(t, os.Symlink("/bin/sh", cmd.Path))
	cmd.Dir, cmd.ExtraFiles = dir, []*os.File{open}
	input, err := cmd.StdinPipe()
	require.NoError(t, err)
	output, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	t.Cleanup(func() { _, _ = input.Close(), cmd.Wait() }) // the shell fails at the end of its input
	_, err = output.Read(make([]byte, 1))
	require.NoError(t, err)
}

func TestSealFailsIfEtcdRunsWithOtherConfigFile(t *testing.T) {
	for _, tc := range []struct {
		args             string
		otherData, fails bool
	}{
		{args: "--config-file=DIR/other.yaml", fails: true},
		{args: "--config-file other.yaml", fails: true},
		{args: "-config-file=other.yaml", fails: true},
		{args: "--config-file=DIR/other.yaml", otherData: true},
		{args: "--config-file=DIR/etcd.yaml"},
		{args: "--config-file etcd.yaml"},
		{args: "--config-file=link.yaml"},
		{args: "--config-file=other.yaml --config-file=etcd.yaml"},
		{args: "--config-file=deleted.yaml"},
		{args: "--config-file"},
		{args: "--log-outputs=other.yaml"},
	} {
		spec, dir := hookSpec(t), dirWithFiles(t, map[string][]byte{"other.yaml": nil})
		require.NoError(t, os.Symlink("etcd.yaml", dir+"/link.yaml"))
		lockDatabase(t, spec)()
		opened := spec.dataDir().database()
		if tc.otherData {
			opened = dir + "/other.yaml"
		}
		runWithOpenFile(t, dir, opened, strings.Fields(strings.ReplaceAll(tc.args, "DIR", dir))...)

		if err := sealRunningVoter(t, spec, renderedHosts["config file"](spec, dir+"/etcd.yaml", func(bool) {})); tc.fails {
			require.ErrorIs(t, err, hostfile.ErrUnsafeStart, tc.args)
			assert.Regexp(t, "runs with the config file .*other.yaml", err.Error())
		} else {
			assert.NoError(t, err, tc.args)
		}
	}
}

// A program that embeds etcd opens the database itself, and can have a flag of that name for its own settings.
func TestConfigFileFlagCountsOnlyIfProgramIsEtcd(t *testing.T) {
	for name, isEtcd := range map[string]bool{"etcd": true, "etcd-v3.6.16": true, "shop": false, "etcd-wrapper": false} {
		spec, dir := hookSpec(t), dirWithFiles(t, map[string][]byte{"other.yaml": nil})
		lockDatabase(t, spec)()
		runProgramWithOpenFile(t, name, dir, spec.dataDir().database(), os.O_RDONLY, "--config-file=other.yaml")

		if err := sealRunningVoter(t, spec, renderedHosts["config file"](spec, dir+"/etcd.yaml", func(bool) {})); isEtcd {
			require.ErrorIs(t, err, hostfile.ErrUnsafeStart, name)
			assert.ErrorContains(t, err, "runs with the config file other.yaml", name)
		} else {
			assert.NoError(t, err, name)
		}
	}
}

func TestSealOfPodFailsIfEtcdRunsWithoutSeal(t *testing.T) {
	const alone, several = "--initial-cluster=a=http://a:2380", "--initial-cluster=a=http://a:2380,b=http://b:2380"
	for _, tc := range []struct {
		args, variable   string
		otherData, fails bool
	}{
		{args: alone, fails: true},
		{args: alone, variable: "new", fails: true},
		{args: several + " --initial-cluster-state=existing", fails: true},
		{args: alone + " --initial-cluster-state=existing"},
		{args: alone + " --initial-cluster-state existing"},
		{args: alone, variable: "existing"},
		{args: alone, otherData: true},
		{args: "snapshot status"},
	} {
		spec, dir := hookSpec(t), dirWithFiles(t, map[string][]byte{"other": nil})
		lockDatabase(t, spec)()
		opened := spec.dataDir().database()
		if tc.otherData {
			opened = dir + "/other"
		}
		t.Setenv("ETCD_INITIAL_CLUSTER_STATE", tc.variable)
		runWithOpenFile(t, dir, opened, strings.Fields(tc.args)...)

		if err := sealRunningVoter(t, spec, spec.StaticPod(dir+"/etcd.yaml")); tc.fails {
			require.ErrorIs(t, err, hostfile.ErrUnsafeStart, "%+v", tc)
			assert.Regexp(t, "etcd.yaml is sealed, but etcd runs without a seal.*staticPodPath", err.Error())
		} else {
			assert.NoError(t, err, "%+v", tc)
		}
	}
}

// With SkipSeal, the join only warns of faults.
func TestUnsealedPodIsNotReportedAsUnusedFile(t *testing.T) {
	onDeployedHost(t, deployments["pod"], func(h *deployedHost) {
		runWithOpenFile(t, h.dir, h.spec.dataDir().database(), "--initial-cluster=cp-2="+ownInstalledURL)
		h.change = func(c *member.Config) { c.SkipSeal = true }
		require.NoError(t, h.call("join", "ExistingPod"))
		assert.Empty(t, h.warned)
	})
}

func TestJoinFailsOnlyIfKubeletRunsUnsealedCopyOfPod(t *testing.T) {
	for name, tc := range map[string]struct {
		sealed, unsealed string // the names of copies of etcd.yaml
		fails            bool
	}{
		"later copy":                   {unsealed: "etcd.yaml.bak", fails: true},
		"later copy after sealed one":  {sealed: "etcd.yaml.1", unsealed: "etcd.yaml.2", fails: true},
		"later copy before sealed one": {unsealed: "etcd.yaml.1", sealed: "etcd.yaml.2"},
		"sealed copy":                  {sealed: "etcd.yaml.bak"},
		"earlier copy":                 {unsealed: "etcd.bak"},
		"hidden copy":                  {unsealed: ".etcd.yaml.bak"},
	} {
		onDeployedHost(t, deployments["pod"], func(h *deployedHost) {
			unsealed := read(t, h.at(hooksPod))
			require.NoError(t, h.call("restart", "ExistingPod"))
			for file, pod := range map[string]string{tc.unsealed: unsealed, tc.sealed: read(t, h.at(hooksPod))} {
				if file != "" {
					require.NoError(t, os.WriteFile(h.at("pods/"+file), []byte(pod), 0o600))
				}
			}
			for _, verb := range []string{"join", "steps", "boot"} {
				if err := h.call(verb, "ExistingPod"); tc.fails {
					require.ErrorIs(t, err, member.ErrHook, name, verb)
					assert.Regexp(t, tc.unsealed+" also describes the pod.*, and it is not sealed.*Next: if both files are for this member, move", err, verb)
				} else {
					assert.NoError(t, err, name, verb)
				}
				assert.Len(t, h.cluster.LiveVoters(), 3, name, verb)
			}
		})
	}
}

func TestUnitWithoutPeerURLIsSealedWithEtcdsDefault(t *testing.T) {
	for _, peerURL := range []string{"http://localhost:2380", "http://10.0.0.12:2380"} {
		unit := unitWithFiles(t, map[string]string{"sample.service": packagedUnit, "sample": ""})
		withData(t, Spec{DataDir: filepath.Join(filepath.Dir(unit), "data")})
		config, err := ExistingUnit(t.Context(), unit, (&systemctl{}).run)
		require.NoError(t, err)
		err = config.HostFile.Seal(t.Context(), cluster.Member{ID: voter.MemberID, Name: "sample", PeerURLs: []string{peerURL}}, hostfile.KeepRunning)
		require.NoError(t, err)
		assert.Contains(t, read(t, filepath.Join(filepath.Dir(unit), "sample")), "sample=http://localhost:2380")
	}
}
