package manifest

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/manifest/internal/process"
	"github.com/etcdjoin/etcdjoin/member"
)

var _ = member.Config{Stop: (&Process{}).Stop, Exited: (&Process{}).Exited}

// newShell is a Process that runs scripts.
func newShell(t *testing.T) *Process {
	t.Helper()
	p := &Process{Program: "/bin/sh", Log: filepath.Join(t.TempDir(), "log"), EndWithParent: true}
	t.Cleanup(func() { _ = p.Stop(context.Background()) })
	return p
}

func (p *Process) script(t *testing.T, script string) {
	t.Helper()
	require.NoError(t, p.Start(t.Context(), "-c", script))
}

// waitForLog waits until the child's log contains text.
func (p *Process) waitForLog(t *testing.T, text string) {
	t.Helper()
	require.Eventually(t, func() bool { return strings.Contains(read(t, p.Log), text) }, time.Minute, time.Millisecond)
}

// waitForExit waits until the child has ended by itself.
func (p *Process) waitForExit(t *testing.T) {
	t.Helper()
	require.Eventually(t, func() bool { return !p.Running() }, time.Minute, time.Millisecond)
}

const forever = "echo ready; while :; do sleep 0.01; done"

func TestProcessOutlivesTheContextOfItsStart(t *testing.T) {
	p := newShell(t)
	ctx, cancel := context.WithCancel(t.Context())
	require.NoError(t, p.Start(ctx, "-c", "trap 'echo ended; exit 0' TERM; "+forever))
	cancel()
	p.waitForLog(t, "ready")
	assert.True(t, p.Running())
	assert.Nil(t, p.Exited(t.Context()))
	assert.Equal(t, fileMode, mode(t, p.Log))

	pid := p.child.Load().PID()
	require.NoError(t, p.Stop(t.Context()))
	assert.Contains(t, read(t, p.Log), "ended", "the child must receive SIGTERM first")
	assert.Nil(t, p.Exited(t.Context()), "Exited must not report a stopped child")
	require.NoError(t, p.Stop(t.Context()), "a repeated call must succeed")
	assert.ErrorIs(t, syscall.Kill(pid, 0), syscall.ESRCH, "the child must have exited and been reaped")

	require.ErrorIs(t, p.Start(ctx, "-c", forever), context.Canceled)
	assert.False(t, p.Running())
}

func TestProcessStartKeepsChildWithSameArguments(t *testing.T) {
	p := newShell(t)
	p.script(t, forever)
	first := p.child.Load()
	p.script(t, forever)
	assert.Same(t, first, p.child.Load(), "identical arguments must keep the child")
	p.script(t, forever+" # other")
	assert.False(t, first.Running())
	assert.True(t, p.Running())
}

func TestProcessExitedReportsCodeAndOutput(t *testing.T) {
	p := newShell(t)
	require.NoError(t, os.WriteFile(p.Log, []byte("of yesterday\n"), 0o644))
	for _, tc := range []struct {
		script, output string
		code           int
	}{
		{"echo it is removed", "it is removed", 0},
		{"echo no such flag >&2; exit 2", "no such flag", 2},
		{"echo killed; kill -9 $$", "killed", 137},
		{"head -c 100000 /dev/zero | tr '\\0' x; echo; echo end; exit 1", "end", 1},
	} {
		p.script(t, tc.script)
		p.waitForExit(t)
		exit := p.Exited(t.Context())
		require.NotNil(t, exit)
		assert.Equal(t, tc.code, exit.Code)
		assert.LessOrEqual(t, len(exit.Output), process.MaxExitOutput)
		assert.True(t, strings.HasSuffix(exit.Output, tc.output), exit.Output)
		assert.NotContains(t, exit.Output, "yesterday")
	}
	assert.Contains(t, read(t, p.Log), "yesterday")
	assert.Equal(t, fileMode, mode(t, p.Log))

	before := p.child.Load()
	p.script(t, "exit 3")
	p.waitForExit(t)
	p.script(t, "exit 3")
	assert.NotSame(t, before, p.child.Load(), "an exited child must be started again")
	require.NoError(t, p.Stop(t.Context()))
	assert.Nil(t, p.Exited(t.Context()))
}

func TestProcessStopEndsChildThatIgnoresSIGTERMOrIsSuspended(t *testing.T) {
	p := newShell(t)
	p.StopWithin = time.Millisecond
	p.script(t, "trap '' TERM; "+forever)
	p.waitForLog(t, "ready")
	require.NoError(t, p.Stop(t.Context()))
	assert.False(t, p.Running())

	longGrace := newShell(t)
	longGrace.StopWithin = time.Hour
	longGrace.script(t, "trap '' TERM; "+forever)
	longGrace.waitForLog(t, "ready")
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	require.NoError(t, longGrace.Stop(ctx), "Stop must kill the child when the context ends")
	assert.False(t, longGrace.Running())

	longGrace.script(t, forever)
	require.NoError(t, syscall.Kill(longGrace.child.Load().PID(), syscall.SIGSTOP))
	require.NoError(t, longGrace.Stop(t.Context()))
}

func TestProcessIsSafeForConcurrentUse(t *testing.T) {
	p := newShell(t)
	p.StopWithin = time.Millisecond
	var all sync.WaitGroup
	for i := range 8 {
		all.Go(func() {
			for j := range 5 {
				assert.NoError(t, p.Start(t.Context(), "-c", "exec sleep "+strconv.Itoa(1000+i*j)))
				p.Exited(t.Context())
				assert.NoError(t, p.Stop(t.Context()))
			}
		})
	}
	all.Wait()
	assert.False(t, p.Running())
	require.NoError(t, p.Stop(t.Context()))
}

func TestProcessStartFailsForMissingProgramOrSymlinkedLog(t *testing.T) {
	p := newShell(t)
	p.Program = filepath.Join(t.TempDir(), "no-etcd")
	require.ErrorContains(t, p.Start(t.Context()), "no-etcd")
	assert.Nil(t, p.Exited(t.Context()))

	linked := newShell(t)
	link(t, touch(t, filepath.Join(t.TempDir(), "other")), linked.Log)
	require.ErrorIs(t, linked.Start(t.Context()), ErrLink)
}

// parentOf is the environment variable that makes the test start a child and exit.
const parentOf = "MANIFEST_TEST_PARENT_OF"

func TestProcessOutlivesParentUnlessEndWithParent(t *testing.T) {
	if log := os.Getenv(parentOf); log != "" {
		p := &Process{Program: "/bin/sh", Log: log, EndWithParent: strings.HasSuffix(log, "end")}
		p.script(t, "echo $$; exec sleep 1000")
		p.waitForLog(t, "\n")
		os.Exit(0)
	}
	for _, name := range []string{"end", "outlive"} {
		log := filepath.Join(t.TempDir(), name)
		parent := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestProcessOutlivesParentUnlessEndWithParent$")
		parent.Env = append(os.Environ(), parentOf+"="+log)
		out, err := parent.CombinedOutput()
		require.NoError(t, err, "%s", out)
		pid, err := strconv.Atoi(strings.TrimSpace(read(t, log)))
		require.NoError(t, err)
		if name == "end" {
			require.Eventually(t, func() bool { return !alive(pid) }, time.Minute, time.Millisecond)
			continue
		}
		assert.True(t, alive(pid), "the child must outlive its parent")
		require.NoError(t, syscall.Kill(pid, syscall.SIGKILL))
	}
}

// alive reports whether the process runs. A zombie counts as dead.
func alive(pid int) bool {
	stat, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(pid), "stat"))
	_, state, _ := strings.Cut(string(stat), ") ")
	return err == nil && !strings.HasPrefix(state, "Z")
}

func TestProcessDropsInheritedEtcdSettings(t *testing.T) {
	t.Setenv("ETCD_NAME", "the-parents")
	t.Setenv("ETCDCTL_PASSWORD", "secret")
	t.Setenv("ETCD_UNSUPPORTED_ARCH", "arm64")
	p := newShell(t)
	p.Env = []string{"ETCD_QUOTA=ours"}
	p.script(t, "env")
	p.waitForExit(t)
	env := p.Exited(t.Context()).Output
	assert.NotContains(t, env, "ETCDCTL_")
	assert.NotContains(t, env, "ETCD_NAME")
	assert.Contains(t, env, "ETCD_UNSUPPORTED_ARCH=arm64")
	assert.Contains(t, env, "ETCD_QUOTA=ours")
}

func TestProcessStopHookWaitsForLockThatOutlivesItsChild(t *testing.T) {
	spec, p := hookSpec(t), newShell(t)
	db := spec.dataDir().database()
	require.NoError(t, os.MkdirAll(filepath.Dir(db), 0o700))
	release := lock(t, touch(t, db))
	p.script(t, forever)

	stopped := make(chan error, 1)
	config := spec.Process(filepath.Join(t.TempDir(), "etcd.yaml"), p)
	go func() { stopped <- config.Stop(t.Context()) }()
	p.waitForExit(t)
	time.Sleep(200 * time.Millisecond)
	release()
	require.NoError(t, <-stopped)
}

// The test locks the database like an etcd that the hooks cannot stop. Start succeeds only if the
// config file is up to date. Stop returns ErrInUse.
func TestProcessHooksRefuseStopAndNewConfigIfOtherEtcdLocksData(t *testing.T) {
	spec := hookSpec(t)
	path := filepath.Join(t.TempDir(), "etcd.yaml")
	p := &Process{Program: "/bin/false"}
	config := spec.Process(path, p)

	db := spec.dataDir().database()
	require.NoError(t, os.MkdirAll(filepath.Dir(db), 0o700))
	release := lock(t, touch(t, db))
	require.ErrorIs(t, config.Start(t.Context(), startOf(twoMembers)), ErrInUse)
	require.ErrorIs(t, config.Start(t.Context(), startOf(twoMembers)), ErrInUse, "the restart is still due")
	require.ErrorIs(t, config.Stop(t.Context()), ErrInUse)
	release()
	require.NoError(t, config.Start(t.Context(), startOf(twoMembers)))
	require.Eventually(t, func() bool { return config.Exited(t.Context()) != nil }, time.Minute, time.Millisecond)
	assert.Equal(t, 1, config.Exited(t.Context()).Code)
	require.NoError(t, config.Stop(t.Context()))

	release = lock(t, db)
	changed := spec
	changed.DataDir += "/"
	err := changed.Process(path, p).Start(t.Context(), startOf(twoMembers))
	require.ErrorIs(t, err, ErrInUse)
	require.ErrorContains(t, err, "the new settings for "+path+" need a restart")
	require.NoError(t, config.Start(t.Context(), startOf(twoMembers)), "Start must accept the running etcd if the file is unchanged")
	assert.False(t, p.Running())
	require.ErrorIs(t, config.Stop(t.Context()), ErrInUse)
	release()
	require.NoError(t, config.Stop(t.Context()))
}

func TestProcessExitedHookNamesLockOnlyIfItsOwnEtcdDoesNotRun(t *testing.T) {
	spec, p := hookSpec(t), newShell(t)
	config := spec.Process(filepath.Join(t.TempDir(), "etcd.yaml"), p)
	warnings := func() string {
		return warningsDuring(t, func(ctx context.Context) { assert.Nil(t, config.Exited(ctx)) })
	}
	db := spec.dataDir().database()
	require.NoError(t, os.MkdirAll(filepath.Dir(db), 0o700))
	touch(t, db)
	assert.Empty(t, warnings())
	defer lock(t, db)()
	assert.Contains(t, warnings(), "another process holds the lock of "+db)
	p.script(t, forever)
	assert.Empty(t, warnings())
}

// lock locks a file in the same way as a running etcd locks its database.
func lock(t *testing.T, path string) (release func()) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	require.NoError(t, err)
	require.NoError(t, syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB))
	return func() { assert.NoError(t, f.Close()) }
}

func TestProcessVersionParsesProgramOutput(t *testing.T) {
	p := &Process{Program: filepath.Join(t.TempDir(), "etcd")}
	versionFrom := func(script string) (string, error) {
		require.NoError(t, os.WriteFile(p.Program, []byte("#!/bin/sh\n"+script), 0o700))
		v, err := p.Version(t.Context())
		return v.String(), err
	}
	t.Setenv("ETCD_NAME", "must-not-be-inherited")
	v, err := versionFrom(`[ -z "$ETCD_NAME" ] && [ "$1" = --version ] && printf 'etcd Version: 3.6.16\nGit SHA: 1a2b3c4\n'`)
	require.NoError(t, err)
	assert.Equal(t, "3.6.16", v)
	_, err = versionFrom("echo etcdctl version: 3.6.16")
	require.ErrorContains(t, err, "did not print an etcd version")
	_, err = versionFrom("exit 3")
	require.ErrorContains(t, err, "exit status 3. Next: check that this program is etcd's server")
	_, err = versionFrom("echo 'unknown option\nusage' >&2; exit 1")
	require.ErrorContains(t, err, "exit status 1: unknown option. Next: check that this program is etcd's server")
}

func TestProcessHooksAcceptAndStopEtcdStartedByEarlierProgramRun(t *testing.T) {
	for name, prelude := range map[string]string{"SIGTERM": "", "SIGKILL": "trap '' TERM; "} {
		t.Run(name, func(t *testing.T) {
			spec, dir, earlier := hookSpec(t), t.TempDir(), newShell(t)
			path := filepath.Join(dir, "etcd.yaml")
			earlier.Program = filepath.Join(dir, "etcd")
			// The script blocks on a pipe. A child such as sleep would count as another etcd until its exec.
			require.NoError(t, syscall.Mkfifo(earlier.Program+".pipe", 0o600))
			require.NoError(t, os.WriteFile(earlier.Program, []byte("#!/bin/sh\n"+prelude+`echo ready; read line <"$0.pipe"`), 0o700))
			require.NoError(t, spec.Process(path, earlier).Start(t.Context(), startOf(twoMembers)))
			earlier.waitForLog(t, "ready")

			later := &Process{Program: "/does/not/exist", StopWithin: 100 * time.Millisecond}
			require.NoError(t, spec.Process(touch(t, path+".other"), later).Stop(t.Context()))
			require.NoError(t, spec.Process(path, later).Start(t.Context(), startOf(twoMembers)))
			second := spec
			second.DataDir = t.TempDir()
			err := second.Process(path, later).Start(t.Context(), startOf(twoMembers))
			require.ErrorIs(t, err, ErrInUse)
			assert.ErrorContains(t, err, "if that process is this member's etcd, stop it; a second etcd on this host needs its own file")
			require.True(t, earlier.Running())
			require.NoError(t, spec.Process(path, later).Stop(t.Context()))
			earlier.waitForExit(t)
		})
	}
}

// A failed fork leaves the same files as a program that is killed right after the fork.
func TestProcessStartHookAcceptsRunningEtcdIfParentCrashedAfterFork(t *testing.T) {
	spec := hookSpec(t)
	config := spec.Process(filepath.Join(t.TempDir(), "etcd.yaml"), &Process{Program: "/does/not/exist"})
	require.ErrorIs(t, config.Start(t.Context(), startOf(twoMembers)), os.ErrNotExist)

	db := spec.dataDir().database()
	require.NoError(t, os.MkdirAll(filepath.Dir(db), 0o700))
	defer lock(t, touch(t, db))()
	require.NoError(t, config.Start(t.Context(), startOf(twoMembers)))
}

func TestProcessStartHookAcceptsChildOfConcurrentCall(t *testing.T) {
	level.Need(t, level.Medium)
	program := filepath.Join(t.TempDir(), "etcd")
	require.NoError(t, os.WriteFile(program, []byte("#!/bin/sh\nexec sleep 600"), 0o700))
	for range 30 {
		p := newShell(t)
		p.Program = program
		config := hookSpec(t).Process(filepath.Join(t.TempDir(), "etcd.yaml"), p)
		var calls sync.WaitGroup
		for range 4 {
			calls.Go(func() { assert.NoError(t, config.Start(t.Context(), startOf(twoMembers))) })
		}
		calls.Wait()
		assert.True(t, p.Running())
		require.NoError(t, config.Stop(t.Context()))
	}
}

// The script behaves like etcd 3.4 on arm64.
func TestProcessReadsVersionOnUnsupportedArchitecture(t *testing.T) {
	program := filepath.Join(t.TempDir(), "etcd")
	script := "#!/bin/sh\necho 'a notice about the architecture'\n" +
		"test x$ETCD_UNSUPPORTED_ARCH = x" + runtime.GOARCH + " || exit 1\necho 'etcd Version: 3.4.23'\necho 'Go Version: go1.19.8'\n"
	require.NoError(t, os.WriteFile(program, []byte(script), 0o700))
	release, err := (&Process{Program: program}).Version(t.Context())
	require.NoError(t, err)
	assert.Equal(t, "3.4.23", release.String())
}
