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
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

// secondMemberBeside returns the first start of a member in a cluster of this release.
func secondMemberBeside(release string) member.StartSpec {
	first := cluster.Member{ID: 1, Name: "a", PeerURLs: []string{"http://127.0.0.1:1"}}
	second := cluster.Member{ID: 2, Name: "b", PeerURLs: []string{"http://127.0.0.1:2"}, Learner: true}
	return member.StartSpec{
		Name: second.Name, MemberID: second.ID, ClusterID: 7, PeerURLs: second.PeerURLs, Members: []cluster.Member{first, second},
		InitialCluster: "a=http://127.0.0.1:1,b=http://127.0.0.1:2", ServerVersion: version.MustParse(release),
	}
}

func TestStartRefusesPodOfEtcd36OnlyBesideEtcd34(t *testing.T) {
	path := filepath.Join(t.TempDir(), "etcd.yaml")
	podOf := func(release string) member.Config {
		return Spec{Version: version.MustParse(release), DataDir: t.TempDir(), Pod: Pod{Image: "etcd:" + release}}.StaticPod(path)
	}
	require.ErrorIs(t, podOf("3.6.18").Start(t.Context(), secondMemberBeside("3.4.23")), member.ErrSkew)
	require.NoFileExists(t, path)
	require.NoError(t, podOf("3.5.37").Start(t.Context(), secondMemberBeside("3.4.23")))

	// The image changes after ExistingPod has read the file.
	existing, err := ExistingPod(path)
	require.NoError(t, err)
	require.NoError(t, podOf("3.6.18").Start(t.Context(), secondMemberBeside("3.5.37")))
	require.ErrorIs(t, existing.Start(t.Context(), secondMemberBeside("3.4.23")), member.ErrSkew)
}

func TestCheckOfInstalledReleaseRunsNoScript(t *testing.T) {
	dir := t.TempDir()
	script := filepath.Join(dir, "etcd")
	require.NoError(t, os.WriteFile(script, []byte("#!/bin/sh\ntouch \"$0.ran\"\n"), 0o700))
	spec := Spec{Version: version.MustParse("3.4.23"), Unit: Unit{Program: script, EnvironmentFile: filepath.Join(dir, "env")}}
	for _, config := range []member.Config{
		spec.Process(filepath.Join(dir, "etcd.yaml"), &Process{Program: script}),
		spec.Systemd(filepath.Join(dir, "under-test.service"), nil),
	} {
		assert.NoError(t, config.HostFile.(*hostFile).checkSpares34(t.Context(), hookCall{start: secondMemberBeside("3.4.23")}))
		assert.NoFileExists(t, script+".ran")
	}
}

func TestProgramOfUnitIsKnownOnlyIfLocalSystemdRunsItUnchanged(t *testing.T) {
	for name, tc := range map[string]struct {
		dropIn string
		run    Runner
		want   string
	}{
		"rendered unit":             {want: "/opt/a/etcd"},
		"other program":             {dropIn: "ExecStart=\nExecStart=/opt/b/etcd", want: "/opt/b/etcd"},
		"download before the start": {dropIn: "ExecStartPre=/opt/download"},
		"own Runner":                {run: func(context.Context, string, ...string) error { return nil }},
	} {
		t.Run(name, func(t *testing.T) {
			unit := filepath.Join(t.TempDir(), "under-test.service")
			require.NoError(t, os.Mkdir(unit+".d", 0o700))
			require.NoError(t, os.WriteFile(unit+".d/own.conf", []byte("[Service]\n"+tc.dropIn+"\n"), 0o600))
			spec := Spec{Version: version.MustParse("3.4.23"), Unit: Unit{Program: "/opt/a/etcd", EnvironmentFile: unit + ".env"}}
			assert.Equal(t, tc.want, spec.Systemd(unit, tc.run).HostFile.(*hostFile).supervisor.(renderedService).program())
		})
	}
}

func TestCheckWarnsOfRefusedStartOnlyIfThatWouldCostVoter(t *testing.T) {
	spec := Spec{Version: version.MustParse("3.6.18"), DataDir: t.TempDir(), Pod: Pod{Image: "etcd:3.6.18"}}
	file := spec.StaticPod(filepath.Join(t.TempDir(), "etcd.yaml")).HostFile.(*hostFile)
	for name, tc := range map[string]struct {
		voters                       string
		learner, removesFirst, warns bool
	}{
		"voter":                {"3.4.23", false, false, true},
		"replacement in place": {"3.4.23", true, true, true},
		"learner":              {"3.4.23", true, false, false},
		"voter beside 3.5":     {"3.5.37", false, false, false},
	} {
		warned := warningsDuring(t, func(ctx context.Context) {
			first := cluster.Seen{ID: 1, Status: cluster.Status{Version: tc.voters}}
			ctx = hostfile.With(ctx, func(call *hostfile.Call) { call.Voters.All = []cluster.Seen{first} })
			if tc.removesFirst {
				ctx = hostfile.With(ctx, func(call *hostfile.CheckCall) { call.RunningVoter = first })
			}
			assert.NoError(t, file.Check(ctx, cluster.Member{Name: joiner.Name, PeerURLs: joiner.PeerURLs, Learner: tc.learner}), name)
		})
		assert.Equal(t, tc.warns, strings.Contains(warned, "makes every server of 3.4 panic"), name)
	}
}

// checkRestartBeside checks the Restart of a voter that runs etcd 3.5 beside the voter other.
func checkRestartBeside(t *testing.T, h *hostFile, peerURL string, other cluster.ID) error {
	own := cluster.Seen{ID: 1, Name: "own", PeerURLs: []string{peerURL}, Status: cluster.Status{Version: "3.5.37"}}
	start := startAlone(own.Member)
	start.ServerVersion = version.MustParse("3.5.37")
	ctx := hostfile.With(t.Context(), func(c *hostfile.Call) { c.InRestart = true })
	ctx = hostfile.With(ctx, func(c *hostfile.CheckCall) { c.RunningVoter, c.RemainingVoters = own, []cluster.Seen{{ID: other}} })
	return h.CheckRestart(ctx, hostfile.StartSpec(start), true)
}

func TestRestartRefusesInstalledMinorReleaseThatIsNeitherDeclaredNorRunning(t *testing.T) {
	spec, peerURL := specOnFreePorts(t, "http://")
	spec.Version, spec.Pod = version.MustParse("3.6.18"), Pod{}
	assert.ErrorIs(t, checkRestartBeside(t, fileUnderChild(t, spec, "3.7.5"), peerURL, 2), member.ErrSkew)
	for _, installed := range []string{"3.5.37", "3.6.16"} {
		assert.NoError(t, checkRestartBeside(t, fileUnderChild(t, spec, installed), peerURL, 2), installed)
	}
}

// The fixture has only the bucket members_removed, with the ID 2.
func TestUpgradeTo36IsRefusedIfDatabaseRecordsLiveVoterAsRemoved(t *testing.T) {
	spec, peerURL := specOnFreePorts(t, "http://")
	spec.Version, spec.Pod = version.MustParse("3.6.18"), Pod{}
	spec.DataDir = dirWithFiles(t, map[string][]byte{database: fixture(t, "removed-2.db.gz")})
	assert.ErrorContains(t, checkRestartBeside(t, fileUnderChild(t, spec, "3.6.18"), peerURL, 2), "wrongly records")
	assert.NoError(t, checkRestartBeside(t, fileUnderChild(t, spec, "3.6.18"), peerURL, 3))
	assert.NoError(t, checkRestartBeside(t, fileUnderChild(t, spec, "3.5.37"), peerURL, 2))
}

func TestSpecWithoutVersionTakesItFromBinaryOrTag(t *testing.T) {
	dir := t.TempDir()
	script := filepath.Join(dir, "etcd")
	require.NoError(t, os.WriteFile(script, []byte("#!/bin/sh\necho etcd Version: 3.5.37\n"), 0o700))
	pod := func(image string) member.Config {
		return Spec{DataDir: dir + "/data", Pod: Pod{Image: image}}.StaticPod(dir + "/etcd.yaml")
	}
	assert.Equal(t, "3.6.18", pod("etcd:v3.6.18").ServerVersion.String())
	m := cluster.Member{Name: joiner.Name, PeerURLs: joiner.PeerURLs, Learner: true}
	require.NoError(t, pod("etcd:v3.6.18").MayAdd(t.Context(), m))
	for name, unknown := range map[string]member.Config{
		"latest":           pod("etcd:latest"),
		"a script":         Spec{DataDir: dir + "/data"}.Process(dir+"/etcd.conf", &Process{Program: script}),
		"a missing binary": Spec{DataDir: dir + "/data", Unit: Unit{Program: dir + "/missing/etcd"}}.Systemd(dir+"/etcd.service", new(systemctl).run),
	} {
		assert.ErrorContains(t, unknown.MayAdd(t.Context(), m), "Version: must be set", name)
	}
}
