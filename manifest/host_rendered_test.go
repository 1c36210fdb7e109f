package manifest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/internal/initialcluster"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

// Compile-time check that the hooks have the types of member.Config.
var _ = member.Config{
	Start:   Spec{}.StaticPod("/etc/kubernetes/manifests/etcd.yaml").Start,
	Stop:    EditStop("/etc/kubernetes/manifests/etcd.yaml"),
	DataDir: DataDir{Dir: "/var/lib/etcd"},
}

const (
	twoMembers   = "cp-1=http://10.0.0.11:2380,cp-2=http://10.0.0.12:2380"
	threeMembers = twoMembers + ",cp-3=http://10.0.0.13:2380"
)

// hookSpec is a Spec on an empty data directory.
func hookSpec(t *testing.T) Spec {
	t.Helper()
	return Spec{
		Version: version.MustParse("3.7.3"),
		DataDir: t.TempDir(),
		Pod:     Pod{Image: "registry.k8s.io/etcd:3.7.3", Annotations: map[string]string{"mine": "kept"}},
		Unit:    Unit{EnvironmentFile: filepath.Join(t.TempDir(), "etcd.env")},
	}
}

// startOf returns the StartSpec of the member in the WAL fixture.
func startOf(initialCluster string) member.StartSpec {
	return member.StartSpec{
		Name:           "cp-2",
		MemberID:       voter.MemberID,
		ClusterID:      voter.ClusterID,
		PeerURLs:       []string{"http://10.0.0.12:2380"},
		InitialCluster: initialCluster,
	}
}

// withData writes the WAL fixture to the data directory, as if etcd had already started once.
func withData(t *testing.T, spec Spec) {
	t.Helper()
	path := filepath.Join(spec.DataDir, someWAL)
	require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
	require.NoError(t, os.WriteFile(path, fixture(t, "used-3.5.16.wal.gz"), 0o600))
}

// A testedHook is one of the start hooks, with the file that it writes settings to.
type testedHook struct {
	form  Form
	path  string
	start func(context.Context, member.StartSpec) error
}

func hooks(t *testing.T, spec Spec) map[string]testedHook {
	t.Helper()
	dir := t.TempDir()
	pod, conf := filepath.Join(dir, "etcd.yaml"), filepath.Join(dir, "etcd.conf.yaml")
	return map[string]testedHook{
		"static pod":  {StaticPod, pod, spec.StaticPod(pod).Start},
		"config file": {ConfigFile, conf, spec.ConfigFile(conf, func(context.Context, bool) error { return nil }, nil).Start},
		"systemd":     {Environment, spec.Unit.EnvironmentFile, spec.Systemd(filepath.Join(dir, "etcd.service"), (&systemctl{}).run).Start},
	}
}

func TestStartHooksWriteMemberIdentity(t *testing.T) {
	spec := hookSpec(t)
	for name, h := range hooks(t, spec) {
		t.Run(name, func(t *testing.T) {
			require.NoError(t, h.start(t.Context(), startOf(twoMembers)))
			reading, err := Read(h.form, h.path, []byte(read(t, h.path)))
			require.NoError(t, err)
			assert.Equal(t, "cp-2", reading.Spec.Name)
			assert.Equal(t, []string{"http://10.0.0.12:2380"}, reading.Spec.AdvertisePeerURLs)
			assert.Equal(t, twoMembers, reading.Spec.InitialCluster)
			assert.Equal(t, "existing", reading.Spec.InitialClusterState)
			assert.Contains(t, read(t, h.path), voter.MemberID.String())
			assert.Equal(t, fileMode, mode(t, h.path))
		})
	}
	assert.Equal(t, map[string]string{"mine": "kept"}, spec.Pod.Annotations, "the caller's map must be unchanged")
}

// Until the member has data, etcd reads the initial cluster at each start and rejects an outdated
// one. Afterwards, a changed initial cluster must not cause a restart.
func TestStartHooksRewriteFileOnlyIfRestartIsNeeded(t *testing.T) {
	spec := hookSpec(t)
	all := hooks(t, spec)
	again := func(start member.StartSpec) map[string]bool {
		changed := map[string]bool{}
		for name, h := range all {
			before, _ := os.ReadFile(h.path)
			require.NoError(t, h.start(t.Context(), start))
			changed[name] = string(before) != read(t, h.path)
		}
		return changed
	}
	none := map[string]bool{"static pod": false, "config file": false, "systemd": false}
	each := map[string]bool{"static pod": true, "config file": true, "systemd": true}

	assert.Equal(t, each, again(startOf(twoMembers)), "the first start must write the file")
	assert.Equal(t, none, again(startOf(twoMembers)), "an identical start must keep the file")
	assert.Equal(t, each, again(startOf(threeMembers)), "a membership change must update the file while the member has no data")
	withData(t, spec)
	assert.Equal(t, none, again(startOf(twoMembers)), "a removal must not change the file once the member has data")

	other := startOf(threeMembers)
	other.MemberID++
	assert.Equal(t, each, again(other), "a new member ID must change the file")
	assert.Equal(t, none, again(other), "a repeated start with the new ID must keep the file")
	other.InitialCluster = twoMembers
	assert.Equal(t, each, again(other), "the initial cluster must be updated if the data belongs to another member")
}

func TestStartHooksRepairDamagedFile(t *testing.T) {
	spec := hookSpec(t)
	withData(t, spec)
	for name, h := range hooks(t, spec) {
		t.Run(name, func(t *testing.T) {
			require.NoError(t, h.start(t.Context(), startOf(twoMembers)))
			want := read(t, h.path)
			for _, content := range []string{"", "not: [what it should be", want + "\n"} {
				require.NoError(t, os.WriteFile(h.path, []byte(content), 0o600))
				require.NoError(t, h.start(t.Context(), startOf(twoMembers)))
				assert.Equal(t, want, read(t, h.path))
			}
		})
	}
}

func TestStartHooksRejectInitialClusterWithoutOwnMember(t *testing.T) {
	for name, h := range hooks(t, hookSpec(t)) {
		t.Run(name, func(t *testing.T) {
			wrong := startOf("cp-1=http://10.0.0.11:2380")
			var faults Faults
			require.ErrorAs(t, h.start(t.Context(), wrong), &faults)
			assert.Contains(t, faults.Error(), "InitialCluster")
			assert.NoFileExists(t, h.path)
		})
	}
}

func TestStartHooksWriteNothingIfContextIsCancelled(t *testing.T) {
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	for _, h := range hooks(t, hookSpec(t)) {
		require.ErrorIs(t, h.start(ended, startOf(twoMembers)), context.Canceled)
		assert.NoFileExists(t, h.path)
	}
}

func TestStartHooksRefuseToWriteThroughSymlink(t *testing.T) {
	for name, h := range hooks(t, hookSpec(t)) {
		t.Run(name, func(t *testing.T) {
			other := touch(t, filepath.Join(t.TempDir(), "other"))
			link(t, other, h.path)
			require.ErrorIs(t, h.start(t.Context(), startOf(twoMembers)), ErrLink)
			assert.Equal(t, "old", read(t, other))
		})
	}
}

func TestStaticPodStopHidesFileAndDeletesItOnlyAfterRemoval(t *testing.T) {
	dir, start := t.TempDir(), startOf(twoMembers)
	config := hookSpec(t).StaticPod(filepath.Join(dir, "etcd.yaml"))
	require.NoError(t, config.Start(t.Context(), start))
	for range 2 {
		require.NoError(t, config.Stop(t.Context()))
		assert.Equal(t, []string{".etcd.yaml.stopped"}, names(t, dir))
	}
	for range 2 {
		require.NoError(t, config.Stop(hostfile.With(t.Context(), func(c *hostfile.StopCall) { c.Removed = &hostfile.StartSpec{MemberID: start.MemberID} })))
		assert.Empty(t, names(t, dir))
	}
}

func TestConfigFileStartRequestsRestartUntilRunSucceeds(t *testing.T) {
	path := filepath.Join(t.TempDir(), "etcd.conf.yaml")
	var restartArgs []bool
	var runErr error
	start := hookSpec(t).ConfigFile(path, func(_ context.Context, restart bool) error {
		restartArgs = append(restartArgs, restart)
		return runErr
	}, nil).Start

	other := startOf(twoMembers)
	other.MemberID++
	for _, step := range []struct {
		start  member.StartSpec
		runErr error
		want   bool
	}{
		{startOf(twoMembers), nil, true},
		{startOf(twoMembers), nil, false},
		{startOf(twoMembers), errors.New("not now"), false},
		{startOf(twoMembers), nil, false},
		{other, errors.New("not now"), true},
		{other, errors.New("not now"), true},
		{other, nil, true},
		{other, nil, false},
	} {
		runErr = step.runErr
		require.ErrorIs(t, start(t.Context(), step.start), step.runErr)
		assert.Equal(t, step.want, restartArgs[len(restartArgs)-1])
	}
	assert.Equal(t, []string{"etcd.conf.yaml"}, names(t, filepath.Dir(path)))
}

// The program crashes after writing the marker file for a pending restart, or after writing any config file.
func TestStartPerformsPendingRestartOnceAfterCrash(t *testing.T) {
	for written := range 3 {
		dir := t.TempDir()
		s := service{
			{filepath.Join(dir, "a"), []byte("new"), fileMode},
			{filepath.Join(dir, "b"), []byte("new"), unitMode},
		}
		touch(t, s[0].path)
		due, err := s.markRestart()
		require.NoError(t, err)
		require.True(t, due)
		for _, f := range s[:written] {
			_, err := f.write()
			require.NoError(t, err)
		}

		var restarts []bool
		for range 2 {
			require.NoError(t, s.start(t.Context(), func(_ context.Context, restart bool) error {
				restarts = append(restarts, restart)
				return nil
			}))
		}
		assert.Equal(t, []bool{true, false}, restarts, "stopped after %d files", written)
		assert.Equal(t, map[string]string{".": "d---------", "a": "new", "b": "new"}, tree(t, dir))
	}
}

func TestStartHooksUpdateInitialClusterIfOwnPeerURLOrNameChanges(t *testing.T) {
	level.Need(t, level.Medium)
	const a, b, c = "http://10.0.0.1:2380", "http://10.0.0.2:2380", "http://10.0.0.9:2380"
	restart := func(name, initial string, urls ...string) member.StartSpec {
		return member.StartSpec{Name: name, PeerURLs: urls, InitialCluster: initial, MemberID: voter.MemberID, ClusterID: voter.ClusterID, Restart: true}
	}
	for name, next := range map[string]member.StartSpec{
		"moved":                     restart("m1", "m1="+c+",m2="+b, c),
		"moved without quorum":      restart("m1", "", c),
		"renamed":                   restart("new", "m2="+b+",new="+a, a),
		"renamed without quorum":    restart("new", "", a),
		"address of another member": restart("m1", "", b),
		"name of another member":    restart("m2", "", a),
		"second URL":                restart("m1", "", a, c),
	} {
		for _, form := range []string{"static pod", "config file", "systemd"} {
			for _, edit := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s/%s/edit_%t", name, form, edit), func(t *testing.T) {
					spec := hookSpec(t)
					withData(t, spec)
					h := hooks(t, spec)[form]
					require.NoError(t, h.start(t.Context(), restart("m1", "m1="+a+",m2="+b, a)))
					if edit {
						h.start = EditStart(h.form, h.path, func(context.Context, bool) error { return nil })
					}
					require.NoError(t, h.start(t.Context(), next))
					written := read(t, h.path)
					reading, err := Read(h.form, h.path, []byte(written))
					require.NoError(t, err)
					initial, err := initialcluster.Parse(reading.Spec.InitialCluster)
					require.NoError(t, err)
					assert.Contains(t, initial, InitialMember{Name: next.Name, PeerURLs: next.PeerURLs})

					later := next
					later.InitialCluster = reading.Spec.InitialCluster + ",m7=http://10.0.0.7:2380"
					require.NoError(t, h.start(t.Context(), later))
					assert.Equal(t, written, read(t, h.path), "another member's join causes no restart")
				})
			}
		}
	}
}

func TestStartHooksRecreateMissingFileOnRestartWithoutMemberList(t *testing.T) {
	spec := hookSpec(t)
	withData(t, spec)
	for form, h := range hooks(t, spec) {
		require.NoError(t, h.start(t.Context(), asFixtureRestart(member.StartSpec{Name: first.Name, PeerURLs: first.PeerURLs})), form)
		assert.Contains(t, read(t, h.path), first.Name+"="+first.PeerURLs[0], form)
	}
}

// renderedHosts has the hooks for each kind of rendered file. run receives each call that starts etcd, except for a pod.
var renderedHosts = map[string]func(s Spec, path string, run func(restart bool)) member.Config{
	"pod": func(s Spec, path string, _ func(bool)) member.Config { return s.StaticPod(path) },
	"unit": func(s Spec, path string, run func(bool)) member.Config {
		s.Unit.EnvironmentFile = path
		return s.Systemd(path+".service", func(_ context.Context, _ string, args ...string) error {
			if args[0] == "start" || args[0] == "restart" {
				run(args[0] == "restart")
			}
			return nil
		})
	},
	"config file": func(s Spec, path string, run func(bool)) member.Config {
		return s.ConfigFile(path, func(_ context.Context, restart bool) error { run(restart); return nil }, nil)
	},
}

func TestRunningVoterCausesWarningOnlyIfItsFileLacksRequestedSettings(t *testing.T) {
	level.Need(t, level.Medium)
	debug := map[string]string{"log-level": "debug"}
	for name, tc := range map[string]struct {
		change func(written, requested *Spec, m *cluster.Member)
		want   string // "" for no warning
		only   string // the kind of file that warns; "" for all
	}{
		"unchanged":       {change: func(*Spec, *Spec, *cluster.Member) {}},
		"founder's token": {change: func(w, _ *Spec, _ *cluster.Member) { *w = w.withToken("random") }},
		"other member ID": {change: func(_, _ *Spec, m *cluster.Member) { m.ID++ }},
		"learner":         {change: func(_, r *Spec, m *cluster.Member) { r.Settings, m.Learner = debug, true }},
		"earlier default": {change: func(w, _ *Spec, _ *cluster.Member) { w.ListenClientURLs = []string{"http://0.0.0.0:2379"} }},
		"moved":           {func(_, _ *Spec, m *cluster.Member) { m.PeerURLs = []string{"http://192.0.2.77:2380"} }, "other peer URLs", ""},
		"new setting":     {func(_, r *Spec, _ *cluster.Member) { r.Settings = debug }, "(log-level)", ""},
		"new name":        {func(_, r *Spec, _ *cluster.Member) { r.Name = "renamed" }, "(name)", ""},
		"dropped setting": {func(w, _ *Spec, _ *cluster.Member) { w.Settings = debug }, "(log-level)", ""},
		"listener":        {func(_, r *Spec, _ *cluster.Member) { r.ListenClientURLs = []string{"http://0.0.0.0:2379"} }, "(listen-client-urls)", ""},
		"image":           {func(_, r *Spec, _ *cluster.Member) { r.Pod.Image = "etcd:3.7.3-1" }, "(the pod's image)", "pod"},
		"program":         {func(_, r *Spec, _ *cluster.Member) { r.Unit.Program = "/opt/etcd" }, "(the unit)", "unit"},
		"invalid setting": {func(_, r *Spec, _ *cluster.Member) { r.Settings = map[string]string{"max-wals": "many"} }, "the requested ones are faulty", ""},
	} {
		for kind, hooks := range renderedHosts {
			t.Run(name+"/"+kind, func(t *testing.T) {
				path, start, written := filepath.Join(t.TempDir(), "etcd.yaml"), startOf(twoMembers), hookSpec(t)
				requested, m := written, cluster.Member{ID: start.MemberID, Name: start.Name, PeerURLs: start.PeerURLs}
				tc.change(&written, &requested, &m)
				require.NoError(t, hooks(written, path, func(bool) {}).Start(t.Context(), start))
				for _, server := range []hostfile.Server{hostfile.KeepRunning, hostfile.KeepFile} { // before and after sealing
					warned := warningsDuring(t, func(ctx context.Context) {
						_ = hooks(requested, path, nil).HostFile.Seal(ctx, m, server) // a running pod stays unsealed
					})
					if tc.want == "" || tc.only != "" && tc.only != kind {
						assert.Empty(t, warned)
					} else {
						assert.Contains(t, warned, tc.want)
					}
				}
			})
		}
	}
}
