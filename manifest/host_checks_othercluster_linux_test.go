package manifest

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/internal/reason"
	joins "github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// wouldDisplace precedes the path in the refusal of another cluster's file.
const wouldDisplace = "would replace or hide "

// secondMember is a new member whose path is that of a running voter of another cluster.
type secondMember struct {
	spec   Spec
	m      cluster.Member
	call   hookCall
	founds bool
	path   string
	other  DataDir
	unlock func()
}

func newSecondMember(t *testing.T, hooks func(Spec, string, func(bool)) member.Config) *secondMember {
	s := &secondMember{spec: hookSpec(t), path: filepath.Join(t.TempDir(), "etcd.yaml"), call: hookCall{ClusterID: voter.ClusterID + 1}}
	s.m = cluster.Member{Name: "events", PeerURLs: []string{"http://10.0.0.12:2382"}, Learner: true}
	s.other, s.unlock = lockedDataDir(t)
	t.Cleanup(s.unlock)
	first := s.spec
	first.DataDir = s.other.Dir
	require.NoError(t, hooks(first, s.path, func(bool) {}).Start(t.Context(), startOf(twoMembers)))
	return s
}

// takePeerURL gives the new member the peer URL of the other cluster's voter.
func (s *secondMember) takePeerURL() { s.m.PeerURLs = startOf("").PeerURLs }

// restart turns the call into a Restart of the member.
func (s *secondMember) restart() {
	s.m.ID, s.m.Learner = 7, false
	s.call.InRestart = true
}

func (s *secondMember) check(t *testing.T, config member.Config) error {
	ctx := hostfile.With(t.Context(), func(c *hostfile.Call) { *c = s.call.Call })
	ctx = hostfile.With(ctx, func(c *hostfile.CheckCall) { *c = s.call.CheckCall })
	switch {
	case s.founds:
		return config.HostFile.(*hostFile).checkAlone(ctx, s.m, nil)
	case s.call.InRestart:
		return config.HostFile.CheckRestart(ctx, hostfile.StartSpec(startAlone(s.m)), false)
	}
	return config.MayAdd(ctx, s.m)
}

func TestCheckRefusesPathOnlyIfItsFileRunsMemberOfOtherCluster(t *testing.T) {
	for name, tc := range map[string]struct {
		change  func(*secondMember)
		refused bool
	}{
		"an add":                 {func(*secondMember) {}, true},
		"a founding":             {func(s *secondMember) { s.call, s.founds = hookCall{}, true }, true},
		"the same cluster":       {func(s *secondMember) { s.takePeerURL(); s.call.ClusterID = voter.ClusterID }, false},
		"an unknown cluster":     {func(s *secondMember) { s.call.ClusterID = 0 }, false},
		"etcd is stopped":        {func(s *secondMember) { s.takePeerURL(); s.unlock() }, false},
		"the same data":          {func(s *secondMember) { s.takePeerURL(); s.spec.DataDir = s.other.Dir + "/" }, false},
		"the same peer URL":      {(*secondMember).takePeerURL, true},
		"a founding at that URL": {func(s *secondMember) { s.takePeerURL(); s.call, s.founds = hookCall{}, true }, false},
		"a Restart at that URL":  {func(s *secondMember) { s.takePeerURL(); s.restart() }, false},
		"the start of a member":  {func(s *secondMember) { s.takePeerURL(); s.m.ID = 7 }, false},
		"data without a log":     {func(s *secondMember) { _ = os.Remove(filepath.Join(s.other.Dir, someWAL)) }, false},
	} {
		for kind, hooks := range renderedHosts {
			t.Run(name+"/"+kind, func(t *testing.T) {
				s := newSecondMember(t, hooks)
				tc.change(s)
				err := s.check(t, hooks(s.spec, s.path, func(bool) {}))
				if tc.refused {
					assert.ErrorContains(t, err, fmt.Sprintf("would replace or hide %s, which describes member %s (cp-2)", s.path, voter.MemberID))
					assert.Equal(t, kind == "unit", strings.Contains(err.Error(), "this member's own, and set Unit.EnvironmentFile"), err)
					assert.Equal(t, kind == "pod", strings.Contains(err.Error(), "its own Pod.Name"), err)
				} else {
					assert.NoError(t, err)
				}
			})
		}
	}
}

func TestCheckRefusesUnitThatOverwritesOrHidesUnitOfOtherCluster(t *testing.T) {
	dir := withSearchPath(t, nil)
	unitAt := func(s Spec, folder, name string) member.Config {
		require.NoError(t, os.MkdirAll(filepath.Join(dir, folder), 0o700))
		return s.Systemd(filepath.Join(dir, folder, name), func(context.Context, string, ...string) error { return nil })
	}
	s := newSecondMember(t, func(s Spec, path string, _ func(bool)) member.Config {
		s.Unit.EnvironmentFile = path
		return unitAt(s, "lib", "etcd.service")
	})
	for _, folder := range []string{"lib", "etc"} {
		err := s.check(t, unitAt(s.spec, folder, "etcd.service"))
		assert.ErrorContains(t, err, wouldDisplace+dir+"/lib/etcd.service")
		assert.ErrorContains(t, err, "Next: use a path with another file name")
	}
	assert.NoError(t, s.check(t, unitAt(s.spec, "etc", "etcd-events.service")))
	assert.NoError(t, s.check(t, unitAt(s.spec, "outside", "etcd.service")))
}

func TestCheckAdvisesUseOfHidingUnitOnlyIfItBelongsToSameCluster(t *testing.T) {
	dir := withSearchPath(t, nil)
	unitIn := func(s Spec, folder string) member.Config {
		require.NoError(t, os.MkdirAll(filepath.Join(dir, folder), 0o700))
		return s.Systemd(filepath.Join(dir, folder, "etcd.service"), new(systemctl).run)
	}
	s := newSecondMember(t, func(s Spec, path string, _ func(bool)) member.Config {
		s.Unit.EnvironmentFile = path
		return unitIn(s, "etc")
	})
	assert.Regexp(t, "^use a path with another file name", reason.Hint(s.check(t, unitIn(s.spec, "lib"))))

	s.call.ClusterID = voter.ClusterID
	assert.Regexp(t, "^use the first of these files", reason.Hint(s.check(t, unitIn(s.spec, "lib"))))
}

// etcd-events.yaml sorts before the other member's etcd.yaml, and events.yaml after it.
func TestCheckAdvisesUseOrMoveOfOtherPodFileOnlyIfItBelongsToSameCluster(t *testing.T) {
	s := newSecondMember(t, renderedHosts["pod"])
	check := func(name string) (warned string, err error) {
		warned = warningsDuring(t, func(ctx context.Context) {
			ctx = hostfile.With(ctx, func(c *hostfile.CheckCall) { c.ClusterID = s.call.ClusterID })
			err = s.spec.StaticPod(filepath.Join(filepath.Dir(s.path), name)).MayAdd(ctx, s.m)
		})
		return warned, err
	}
	for _, name := range []string{"etcd-events.yaml", "events.yaml"} {
		warned, err := check(name)
		assert.Regexp(t, "^give this member its own file", reason.Hint(err), name)
		assert.Empty(t, warned, name)
	}

	s.call.ClusterID = voter.ClusterID
	_, err := check("etcd-events.yaml")
	assert.ErrorContains(t, err, "pass its path")
}

// Of two files with the same pod name, the kubelet runs only the last one in sort order.
func TestCheckRefusesPodThatHidesPodOfOtherCluster(t *testing.T) {
	s := newSecondMember(t, renderedHosts["pod"])
	own := filepath.Join(filepath.Dir(s.path), "etcd2.yaml")
	assert.ErrorContains(t, s.check(t, s.spec.StaticPod(own)), wouldDisplace+s.path)

	renamed := s.spec
	renamed.Pod.Name = "etcd-events"
	assert.NoError(t, s.check(t, renamed.StaticPod(own)))

	s.call.ClusterID = voter.ClusterID
	assert.NoError(t, s.check(t, s.spec.StaticPod(own)), "a backup of this cluster's file only causes a warning")

	s.m.ID = 7
	s.call = hookCall{ClusterID: voter.ClusterID + 1, InRestart: true}
	assert.ErrorContains(t, s.check(t, s.spec.StaticPod(own)), wouldDisplace+s.path)
}

func TestCheckFindsPodOfOtherClusterWithPatchedNameAndOtherPathOnHost(t *testing.T) {
	s := newSecondMember(t, func(s Spec, path string, _ func(bool)) member.Config {
		s.Pod.Name, s.Pod.Volumes = "main", []Volume{{Name: "disk", HostPath: s.DataDir, MountPath: "/data"}}
		s.DataDir = "/data"
		return s.StaticPod(path)
	})
	s.spec.Pod.Patch = func(pod []byte) ([]byte, error) {
		return bytes.Replace(pod, []byte("name: etcd\n"), []byte("name: main\n"), 1), nil
	}
	assert.ErrorContains(t, s.check(t, s.spec.StaticPod(filepath.Join(filepath.Dir(s.path), "events.yaml"))), wouldDisplace+s.path)
}

func TestCheckAcceptsFileOfOtherClusterThatWasNeverUsed(t *testing.T) {
	s := newSecondMember(t, renderedHosts["config file"])
	writeFoundersLog(t, s.other.Dir, "token")
	require.NoError(t, os.WriteFile(filepath.Join(s.other.Dir, database), fixture(t, "refused-3.5.16.db.gz"), 0o600))
	assert.NoError(t, s.check(t, renderedHosts["config file"](s.spec, s.path, nil)))
}

func TestRestartMayGiveUnitNewEnvironmentFileAlthoughOldOneDescribesOtherCluster(t *testing.T) {
	unit := filepath.Join(t.TempDir(), "etcd.service")
	hooks := func(s Spec, path string, _ func(bool)) member.Config {
		s.Unit.EnvironmentFile = path
		return s.Systemd(unit, func(context.Context, string, ...string) error { return nil })
	}
	s := newSecondMember(t, hooks)
	s.m.ID = 7
	s.call.InRestart = true
	assert.ErrorContains(t, s.check(t, hooks(s.spec, s.path, nil)), "set Unit.EnvironmentFile to another path")

	own := filepath.Join(t.TempDir(), "own.env")
	assert.NoError(t, s.check(t, hooks(s.spec, own, nil)))

	require.NoError(t, os.WriteFile(own, []byte("# "+memberKey+": 7\n"), 0o600))
	assert.ErrorContains(t, s.check(t, hooks(s.spec, own, nil)), wouldDisplace+unit, "the member has that file, so the unit's name is wrong")
}

// Both the unit's name and Unit.EnvironmentFile were forgotten, so the member's environment file is missing too.
func TestRestartIsRefusedIfItWouldReplaceHandwrittenUnitOfOtherCluster(t *testing.T) {
	other, unlock := lockedDataDir(t)
	defer unlock()
	unit := handwrittenUnit(t, other.Dir)
	s := &secondMember{spec: hookSpec(t), m: cluster.Member{ID: 7, Name: "events", PeerURLs: []string{"http://10.0.0.12:2382"}}}
	s.call = hookCall{ClusterID: voter.ClusterID + 1, InRestart: true}
	assert.ErrorContains(t, s.check(t, s.spec.Systemd(unit, new(systemctl).run)), wouldDisplace+unit)
}

const secondFounderURL = "http://10.0.0.11:2382"

// start returns the argument of the Start hook after another program has added the member.
func (s *secondMember) start() member.StartSpec {
	m := s.m
	m.ID = 7
	standby := cluster.Member{ID: 8, PeerURLs: []string{"http://10.0.0.13:2382"}, Learner: true}
	return member.StartSpec{
		Name: m.Name, MemberID: m.ID, ClusterID: s.call.ClusterID, PeerURLs: m.PeerURLs,
		InitialCluster: "first=" + secondFounderURL + "," + m.Name + "=" + m.PeerURLs[0],
		Members:        []cluster.Member{{ID: 6, Name: "first", PeerURLs: []string{secondFounderURL}}, m, standby},
	}
}

func TestStartHookRefusesOnlyLearnerWhoseFileRunsMemberOfOtherCluster(t *testing.T) {
	for name, tc := range map[string]struct {
		change  func(*secondMember)
		refused bool
	}{
		"a learner":          {func(*secondMember) {}, true},
		"the same peer URL":  {(*secondMember).takePeerURL, true},
		"a voter":            {func(s *secondMember) { s.m.Learner = false }, false},
		"the same cluster":   {func(s *secondMember) { s.call.ClusterID = voter.ClusterID }, false},
		"an unknown cluster": {func(s *secondMember) { s.call.ClusterID = 0 }, false},
		"etcd is stopped":    {func(s *secondMember) { s.takePeerURL(); s.unlock() }, false},
		"a file of its own":  {func(s *secondMember) { s.path += "2"; s.spec.Pod.Name = "etcd-events" }, false},
	} {
		for kind, hooks := range renderedHosts {
			t.Run(name+"/"+kind, func(t *testing.T) {
				s := newSecondMember(t, hooks)
				before, started := read(t, s.path), false
				tc.change(s)
				err := hooks(s.spec, s.path, func(bool) { started = true }).CallStart(t.Context(), s.start())
				if tc.refused {
					assert.ErrorContains(t, err, wouldDisplace+s.path)
					assert.Equal(t, before, read(t, s.path))
					assert.False(t, started)
				} else {
					assert.NoError(t, err)
					assert.Contains(t, read(t, s.path), s.m.Name)
				}
			})
		}
	}
}

// After a power cut, the member may be a voter that the quorum needs.
func TestStartHookWithoutMemberListSkipsCheckForOtherCluster(t *testing.T) {
	s := newSecondMember(t, renderedHosts["pod"])
	start := s.start()
	start.Members = nil
	assert.NoError(t, s.spec.StaticPod(s.path).CallStart(t.Context(), start))
}

// A repeated Join calls Start again.
func TestStartHookAcceptsOwnFileOfRunningLearner(t *testing.T) {
	s := newSecondMember(t, renderedHosts["pod"])
	s.spec.DataDir, s.call.ClusterID = s.other.Dir, voter.ClusterID
	assert.NoError(t, s.spec.StaticPod(s.path).CallStart(t.Context(), s.start()))
	assert.NoError(t, s.spec.StaticPod(s.path).Start(t.Context(), s.start()))
}

// inMemoryJoiner returns a joiner for the second member, without the hooks that need a real server.
func (s *secondMember) inMemoryJoiner(t *testing.T, fake *clustertest.Cluster, config member.Config) *joins.LearnerJoiner {
	config.DataDir, config.Exited, config.MetricsURL = nil, nil, ""
	j, err := joins.NewJoiner(fake, s.m.Name, config)
	require.NoError(t, err)
	return j
}

func TestJoinAfterAddKeepsFileOfOtherClusterAndSucceedsWithOwnFile(t *testing.T) {
	s := newSecondMember(t, renderedHosts["config file"])
	before, fake := read(t, s.path), clustertest.NewInstant(secondFounderURL)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	start, err := joins.Add(ctx, fake, s.m.Name, s.m.PeerURLs[0], member.Config{})
	require.NoError(t, err)
	joinWithFile := func(path string) error {
		run := func(ctx context.Context, _ bool) error { return fake.Start(ctx, start) }
		stop := func(context.Context) error { t.Error("etcd was stopped"); return nil }
		_, err := s.inMemoryJoiner(t, fake, s.spec.ConfigFile(path, run, stop)).Join(ctx, s.m.PeerURLs[0])
		return err
	}
	require.ErrorContains(t, joinWithFile(s.path), wouldDisplace+s.path)
	assert.Equal(t, before, read(t, s.path))
	assert.NoError(t, joinWithFile(filepath.Join(t.TempDir(), "own.yaml")))
}

// handwrittenUnit returns the path of a unit that names its data directory in a flag.
func handwrittenUnit(t *testing.T, dataDir string, options ...string) string {
	text := "[Service]\nExecStart=/usr/bin/etcd --data-dir=" + dataDir + "\n" + strings.Join(options, "\n")
	return unitWithFiles(t, map[string]string{"sample.service": text})
}

func TestUndoAndAbortAfterRefusedStartStopNothingAndReportNoStop(t *testing.T) {
	// Each function returns the config with the mistake, and the other cluster's file.
	for name, mistake := range map[string]func(*testing.T, *systemctl) (*secondMember, member.Config, string){
		"a handwritten unit": func(t *testing.T, commands *systemctl) (*secondMember, member.Config, string) {
			s := newSecondMember(t, renderedHosts["config file"])
			unit := handwrittenUnit(t, s.other.Dir)
			return s, s.spec.Systemd(unit, commands.run), unit
		},
		"a handwritten unit that reads the member's environment file": func(t *testing.T, commands *systemctl) (*secondMember, member.Config, string) {
			s := newSecondMember(t, renderedHosts["config file"])
			unit := handwrittenUnit(t, s.other.Dir, "EnvironmentFile="+s.spec.Unit.EnvironmentFile)
			require.NoError(t, os.WriteFile(s.spec.Unit.EnvironmentFile, []byte("ETCD_LOG_LEVEL=info\n"), 0o600))
			return s, s.spec.Systemd(unit, commands.run), unit
		},
		"a shared environment file": func(t *testing.T, commands *systemctl) (*secondMember, member.Config, string) {
			s := newSecondMember(t, renderedHosts["unit"])
			s.spec.Unit.EnvironmentFile = s.path
			return s, s.spec.Systemd(s.path+"-events.service", commands.run), s.path
		},
		"the same pod file": func(t *testing.T, _ *systemctl) (*secondMember, member.Config, string) {
			s := newSecondMember(t, renderedHosts["pod"])
			return s, s.spec.StaticPod(s.path), s.path
		},
		"the same pod name": func(t *testing.T, _ *systemctl) (*secondMember, member.Config, string) {
			s := newSecondMember(t, renderedHosts["pod"])
			return s, s.spec.StaticPod(filepath.Join(filepath.Dir(s.path), "events.yaml")), s.path
		},
	} {
		for _, then := range []string{"undo", "Abort"} {
			t.Run(name+"/"+then, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				commands, fake := new(systemctl), clustertest.NewInstant(secondFounderURL)
				s, config, file := mistake(t, commands)
				before, reports := read(t, file), ""
				config.Observe = func(e member.Event) { reports += e.Text + "\n" }
				config.MayAdd = func(context.Context, cluster.Member) error { return nil }
				if then == "Abort" {
					_, err := joins.Add(ctx, fake, s.m.Name, s.m.PeerURLs[0], member.Config{})
					require.NoError(t, err)
				}
				j := s.inMemoryJoiner(t, fake, config)
				_, err := j.Join(ctx, s.m.PeerURLs[0])
				require.ErrorContains(t, err, wouldDisplace+file)
				if then == "Abort" {
					require.NoError(t, j.Abort(ctx, s.m.PeerURLs[0]))
				}
				assert.Contains(t, reports, "the entry was removed")
				assert.NotContains(t, reports, "etcd stopped")
				assert.Empty(t, commands.takeCalls())
				assert.Equal(t, before, read(t, file))
			})
		}
	}
}

func TestReadyMadeStopHookStopsAndReportsUnitOrPodOfRemovedMember(t *testing.T) {
	used, unlock := lockedDataDir(t)
	defer unlock()
	stop := func(config member.Config, target *hostfile.StartSpec) {
		t.Helper()
		ctx, stoppedNothing := hostfile.WithStopReport(hostfile.With(t.Context(), func(c *hostfile.StopCall) { c.Removed = target }))
		require.NoError(t, config.Stop(ctx))
		assert.False(t, stoppedNothing())
	}
	for name, tc := range map[string]struct {
		dataDir string
		target  *hostfile.StartSpec
	}{
		"with its data":         {used.Dir, &hostfile.StartSpec{MemberID: voter.MemberID}},
		"without data":          {t.TempDir(), &hostfile.StartSpec{MemberID: 7}},
		"called by the program": {used.Dir, nil},
	} {
		commands := new(systemctl)
		stop(hookSpec(t).Systemd(handwrittenUnit(t, tc.dataDir), commands.run), tc.target)
		assert.Contains(t, strings.Join(commands.takeCalls(), "\n"), "disable", "a handwritten unit, %s", name)
	}

	// The hooks have written these files for member 7, so they stop it even on the data of another member.
	spec, commands, start := hookSpec(t), new(systemctl), startOf(twoMembers)
	spec.DataDir, start.MemberID = used.Dir, 7
	pod := filepath.Join(t.TempDir(), "etcd.yaml")
	for _, config := range []member.Config{spec.Systemd(filepath.Join(t.TempDir(), "etcd.service"), commands.run), spec.StaticPod(pod)} {
		require.NoError(t, config.Start(t.Context(), start))
		stop(config, &hostfile.StartSpec{MemberID: start.MemberID})
	}
	assert.Contains(t, strings.Join(commands.takeCalls(), "\n"), "disable")
	_, err := os.Stat(pod)
	assert.ErrorIs(t, err, os.ErrNotExist)

	ctx := hostfile.With(t.Context(), func(c *hostfile.StopCall) { c.Removed = &hostfile.StartSpec{MemberID: start.MemberID} })
	require.NoError(t, spec.Systemd(handwrittenUnit(t, used.Dir), commands.run).Stop(ctx))
	assert.Empty(t, commands.takeCalls(), "this unit does not read the file of member 7")
}

func TestEditStopReportsThatItHasStoppedNothingIfFileIsMissing(t *testing.T) {
	ctx, stoppedNothing := hostfile.WithStopReport(t.Context())
	require.NoError(t, EditStop(filepath.Join(t.TempDir(), "etcd.yaml"))(ctx))
	assert.True(t, stoppedNothing())
}
