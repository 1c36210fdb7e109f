package etcdtest

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/server/v3/embed"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestVersionsAreOrdered(t *testing.T) {
	assert.True(t, slices.IsSortedFunc(Versions(), compareVersions))
	for _, tc := range []struct {
		a, b string
		want int
	}{
		{"3.5.9", "3.5.10", -1},
		{"3.6.0", "3.5.37", 1},
		{"3.8.0-alpha.0", "3.8.0", -1},
		{"3.8.0-alpha.0", "3.7.5", 1},
		{"3.8.0-alpha.0", "3.8.0-beta.0", -1},
		{"3.6.0", "3.6.0", 0},
	} {
		assert.Equal(t, tc.want, compareVersions(tc.a, tc.b), "%s, %s", tc.a, tc.b)
		assert.Equal(t, -tc.want, compareVersions(tc.b, tc.a), "%s, %s", tc.b, tc.a)
	}
	assert.Equal(t, 8, minor("3.8.0-alpha.0"))
}

func TestBuildErrorForUnknownVersionListsKnownVersions(t *testing.T) {
	for _, version := range []string{"3.6.99", "", "*", "3.6.*", "../servers/3.6.18"} {
		_, err := build(t.Context(), version)
		require.Error(t, err, version)
		for _, known := range Versions() {
			assert.ErrorContains(t, err, known)
		}
	}
}

func TestBuildErrorSuggestsEnvVariablesIfCacheDirIsUnusable(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", os.DevNull)
	_, err := build(t.Context(), "3.7.5")
	assert.ErrorContains(t, err, "set HOME or XDG_CACHE_HOME")
}

// Tests of installers often set HOME to a temporary directory.
func TestBuildKeepsCacheAfterHomeChanges(t *testing.T) {
	before, err := build(t.Context(), "3.7.5")
	require.NoError(t, err)
	t.Setenv("HOME", t.TempDir())
	after, err := build(t.Context(), "3.7.5")
	require.NoError(t, err)
	assert.Equal(t, before, after)
}

func TestProgramCompileErrorIncludesLineNumber(t *testing.T) {
	t.Parallel()
	_, err := recipe{version: "3.7.5", source: "package main\n\nfunc main() { return 1 }\n"}.build(t.Context())
	require.ErrorContains(t, err, "build program of etcd 3.7.5")
	assert.ErrorContains(t, err, "main.go:3")
}

func TestConcurrentBuildsShareBinaryAndRemoveTemporaryFiles(t *testing.T) {
	kept, err := exec.Command("go", "env", "GOCACHE").Output()
	require.NoError(t, err)
	goCache := strings.TrimSpace(string(kept))
	home := t.TempDir()
	t.Setenv("XDG_CACHE_HOME", home)
	t.Setenv("GOCACHE", goCache)                                     // the default depends on XDG_CACHE_HOME
	require.NoError(t, os.Mkdir(filepath.Join(home, ".git"), 0o755)) // an invalid git repository around the cache

	ended, cancel := context.WithCancel(t.Context())
	cancel()
	small := recipe{version: "3.7.5", source: "package main\n\nfunc main() { println(\"built\") }\n"} // builds faster than an etcd server
	_, err = small.build(ended)
	require.ErrorIs(t, err, context.Canceled)

	dir, err := small.cacheDir()
	require.NoError(t, err)
	require.NoError(t, os.MkdirAll(dir, 0o755))
	require.NoError(t, os.Mkdir(filepath.Join(filepath.Dir(dir), ".build-interrupted"), 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(dir, small.name()), nil, 0o755)) // an empty binary, as after a power failure

	var paths [4]string
	var errs [4]error
	var wg sync.WaitGroup
	for i := range paths {
		wg.Go(func() { paths[i], errs[i] = small.build(t.Context()) })
	}
	wg.Wait()
	require.NoError(t, errors.Join(errs[:]...))
	output, err := exec.Command(paths[0]).CombinedOutput()
	require.NoError(t, err)
	assert.Equal(t, "built\n", string(output))
	left, err := os.ReadDir(filepath.Dir(dir))
	require.NoError(t, err)
	var names []string
	for _, f := range left {
		names = append(names, f.Name())
	}
	assert.Equal(t, []string{filepath.Base(dir)}, names)
	for _, p := range paths {
		assert.Equal(t, paths[0], p)
	}
}

func TestLogTailLimitsItsSize(t *testing.T) {
	var log tail
	var wg sync.WaitGroup
	for w := range 4 {
		wg.Go(func() {
			for i := range 50_000 {
				fmt.Fprintf(&log, "writer %d line %d\n", w, i)
			}
		})
	}
	wg.Wait()
	fmt.Fprintln(&log, "last but one")
	fmt.Fprintln(&log, "last")
	assert.LessOrEqual(t, len(log.String()), tailBytes)
	assert.LessOrEqual(t, cap(log.data), 4*tailBytes)
	assert.Equal(t, "last but one\nlast", log.lastLines(2))
	assert.Equal(t, 100, strings.Count(log.lastLines(100), "\n")+1)
}

func TestPortsCannotBeReservedTwice(t *testing.T) {
	held := map[int]bool{}
	for range 50 {
		p, err := reservePorts("127.0.0.1")
		require.NoError(t, err)
		defer p.release()
		for i := range usablePorts {
			assert.False(t, held[p.first+i])
			held[p.first+i] = true
		}
		lis, err := net.Listen("tcp", p.addr(0))
		require.NoError(t, err, "the owner must be able to listen on a reserved port")
		lis.Close()
		_, err = tryPorts(p.host, p.first-1)
		assert.Error(t, err, "a reserved block must not be reserved again")
	}
}

func TestReservedPortBlockIsUnavailableOnOtherLoopbackAddresses(t *testing.T) {
	p, err := reservePorts("127.0.0.1")
	require.NoError(t, err)
	defer p.release()
	for _, host := range []string{"127.0.0.2", "::1"} {
		_, err := tryPorts(host, p.first-1)
		assert.Error(t, err, host)
	}
}

// Between fork and exec, a child process holds copies of all listening sockets.
func TestUnlistenFreesPortWhileProcessesStart(t *testing.T) {
	p, err := reservePorts("127.0.0.1")
	require.NoError(t, err)
	defer p.release()
	var starting sync.WaitGroup
	defer starting.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	for range 2 {
		starting.Go(func() {
			for ctx.Err() == nil {
				_ = exec.Command("true").Run()
			}
		})
	}
	for range 500 {
		lis, err := net.Listen("tcp", p.addr(0))
		require.NoError(t, err)
		require.NoError(t, unlisten(lis))

		lis, err = net.Listen("tcp", p.addr(0))
		require.NoError(t, err)
		require.NoError(t, lis.Close()) // a plain Close, as in an embedded etcd
		awaitFree(p.addr(0))
	}
}

func TestPortBlockIsSkippedIfOnePortIsInUse(t *testing.T) {
	p, err := reservePorts("127.0.0.1")
	require.NoError(t, err)
	lis, err := net.Listen("tcp", p.addr(2))
	require.NoError(t, err)
	defer lis.Close()
	p.release()
	_, err = tryPorts(p.host, p.first-1)
	assert.Error(t, err)
}

func TestWriteReportMeasuresStallPerWriter(t *testing.T) {
	failed := errors.New("no answer")
	var r WriteReport
	r.add([]Write{
		{Begin: 0, End: 1 * time.Second},
		{Begin: 1 * time.Second, End: 3 * time.Second, Err: failed},
		{Begin: 3 * time.Second, End: 5 * time.Second},
	})
	r.add([]Write{
		{Begin: 0, End: 2 * time.Second},
		{Begin: 2 * time.Second, End: 5 * time.Second, Err: failed},
	})
	assert.Equal(t, WriteReport{Acknowledged: 3, Failed: 2, LongestStall: 4 * time.Second}, r)
}

func TestRaftConnectionIsDetectedFromFirstRequest(t *testing.T) {
	for head, want := range map[string]struct{ raft, known bool }{
		"":                            {false, false},
		"GET /ra":                     {false, false},
		"POST /raf":                   {false, false},
		"GET /raft/stream/message/1 ": {true, true},
		"POST /raft HTTP/1.1":         {true, true},
		"GET /version":                {false, true},
		"GET /members":                {false, true},
		"PUT /raft":                   {false, true},
		"\x16\x03\x01":                {false, true},
	} {
		raft, known := carriesRaft([]byte(head))
		assert.Equal(t, want.raft, raft, "%q", head)
		assert.Equal(t, want.known, known, "%q", head)
	}
}

func TestHealedLinkReplaysGapsBetweenHeldBytesUpToOneSecond(t *testing.T) {
	var p pauses
	at := func(ms int) time.Time { return time.UnixMilli(int64(ms)) }
	assert.Zero(t, p.before(at(0)), "nothing was held")
	assert.Zero(t, p.before(at(50)))
	p.thaw(at(5000)) // the chunk read at 50 ms was held
	assert.Equal(t, 300*time.Millisecond, p.before(at(350)))
	assert.Equal(t, 700*time.Millisecond, p.before(at(4000)), "the pauses must add up to one second")
	assert.Zero(t, p.before(at(4900)))
	assert.Zero(t, p.before(at(6000)), "a chunk read after the thaw needs no pause")
	p.thaw(at(7000))
	assert.Equal(t, 500*time.Millisecond, p.before(at(6500)), "a second thaw must replay pauses again")
}

func TestInvalidServerOptionsAreRejected(t *testing.T) {
	for name, opts := range map[string][]ServerOption{
		"flags for an embedded server":     {WithArgs("--x")},
		"variables for an embedded server": {WithEnv("X=1")},
		"an unsupported scheme":            {WithSchemes("https", "unix")},
		"no scheme":                        {WithSchemes("", "http")},
		"a host that is a name":            {WithHost("node-1.example")},
		"a host with brackets":             {WithHost("[::1]")},
		"a host without a certificate":     {WithTLS(), WithHost("127.0.1.1")},
		"configuration for a process":      {WithVersion("3.7.5"), WithConfig(func(*embed.Config) {})},
		"nil function for WithConfig":      {WithConfig[embed.Config](nil)},
		"configuration of another type":    {WithConfig(func(*int) {})},
		"a quota in MiB":                   {WithQuota(64)},
		"nil option":                       {nil},
	} {
		_, err := defaults().with(opts)
		assert.Error(t, err, name)
	}
	assert.NoError(t, settings{server: defaults(), voters: map[int][]ServerOption{1: nil}}.check(1))
	for _, invalid := range []int{0, 2} {
		assert.ErrorContains(t, settings{server: defaults(), voters: map[int][]ServerOption{invalid: nil}}.check(1), "ForVoter")
	}
	process := defaults()
	process.version, process.args, process.fsync = "3.6.18", []string{"--max-learners=2"}, true
	same, err := process.with([]ServerOption{WithArgs("--more")})
	require.NoError(t, err)
	assert.Equal(t, []string{"--max-learners=2", "--more"}, same.args)
	assert.True(t, same.fsync)
	other, err := process.with([]ServerOption{WithVersion("3.5.37")})
	require.NoError(t, err)
	assert.Empty(t, other.args, "another version may not know the flag")
	_, err = process.with([]ServerOption{WithConfig(func(*embed.Config) {})})
	assert.ErrorContains(t, err, "embedded")
}

func TestServersDoNotInheritProxyVariables(t *testing.T) {
	Binary(t, "3.7.5") // build first, with the machine's real proxy settings
	for _, name := range []string{"HTTP_PROXY", "https_proxy", "NO_PROXY", "ALL_PROXY", "ETCD_NAME"} {
		t.Setenv(name, "of-the-test")
	}
	t.Setenv("PROXY_OF_ANOTHER_KIND", "kept")
	t.Setenv("GOMAXPROCS", "3")
	env := strings.Join(serverEnv(), "\n")
	assert.NotContains(t, env, "of-the-test")
	assert.Contains(t, env, "PROXY_OF_ANOTHER_KIND=kept")
	assert.Regexp(t, `(?s)^GOMAXPROCS=1\n.*GOMAXPROCS=3`, env, "the test's value must come last, so that it overrides the default")

	s := Start(t, 1, WithVersion("3.7.5"), WithEnv("HTTP_PROXY=http://127.0.0.1:1", "X=1")).Servers()[0]
	assert.Equal(t, []string{"HTTP_PROXY=http://127.0.0.1:1", "X=1"}, s.run.(*process).cmd.Env[len(s.run.(*process).cmd.Env)-2:])
}

func TestNoProcessOutlivesItsTest(t *testing.T) {
	t.Parallel()
	var pids []int
	var servers []*Server
	var c *Cluster
	started := t.Run("a test", func(t *testing.T) {
		c = Start(t, 1, WithVersion("3.7.5"))
		joiner := c.NewServer("joiner")
		c.AddLearner(joiner)
		require.NoError(t, joiner.Start(c.InitialCluster(joiner)))
		joiner.Pause() // the cleanup must also end a paused process
		servers = append(c.Servers(), joiner)
		for _, s := range servers {
			pids = append(pids, s.run.(*process).cmd.Process.Pid)
		}
	})
	require.True(t, started)
	for i, pid := range pids {
		assert.ErrorIs(t, syscall.Kill(pid, 0), syscall.ESRCH)
		assert.NoDirExists(t, servers[i].Dir)
		assert.ErrorContains(t, servers[i].Start(""), "the test that started the cluster has ended")
	}
	_, err := c.newServer("late", c.set.server)
	assert.ErrorContains(t, err, "the test that started the cluster has ended")
}

// orphanEnv makes the test process start a server and wait to be killed.
const orphanEnv = "ETCDTEST_ORPHAN"

func TestNoProcessOutlivesAKilledTest(t *testing.T) {
	t.Parallel()
	if os.Getenv(orphanEnv) != "" {
		s := Start(t, 1, WithVersion("3.7.5")).Servers()[0]
		fmt.Printf("pid %d\n", s.run.(*process).cmd.Process.Pid)
		time.Sleep(time.Minute) // the parent test kills this process earlier
		return
	}
	bin := Binary(t, "3.7.5")
	parent := exec.Command(os.Args[0], "-test.run=^TestNoProcessOutlivesAKilledTest$")
	parent.Env = append(os.Environ(), orphanEnv+"=1", "TMPDIR="+t.TempDir())
	out, err := parent.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, parent.Start())
	pid := 0
	for lines := bufio.NewScanner(out); pid == 0 && lines.Scan(); {
		if n, ok := strings.CutPrefix(lines.Text(), "pid "); ok {
			pid, err = strconv.Atoi(n)
			require.NoError(t, err)
		}
	}
	require.NotZero(t, pid, "the child printed no PID")
	require.NoError(t, parent.Process.Kill())
	_ = parent.Wait()
	require.Eventually(t, func() bool { return !isRunning(pid, bin) }, time.Minute, 20*time.Millisecond)
}

// isRunning reports whether pid is a live process of this binary. A zombie counts as ended, because it
// may be reaped much later.
func isRunning(pid int, bin string) bool {
	exe, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", pid))
	return err == nil && exe == bin
}

func TestRequestIsRetriedAfterLostResponse(t *testing.T) {
	wait, done := rpctypes.ErrUnhealthy, rpctypes.ErrPeerURLExist
	for name, tc := range map[string]struct {
		responses []error
		fails     bool
	}{
		"first attempt succeeds":            {[]error{nil}, false},
		"refused for a while":               {[]error{wait, wait, nil}, false},
		"response lost, change not applied": {[]error{rpctypes.ErrLeaderChanged, wait, nil}, false},
		"response lost, change applied":     {[]error{wait, rpctypes.ErrTimeoutDueToLeaderFail, done}, false},
		"the connection was lost":           {[]error{status.Error(codes.Unavailable, "EOF"), done}, false},
		"the leader was removed":            {[]error{status.Error(codes.Unknown, "raft: stopped"), done}, false},
		"the request timed out":             {[]error{context.DeadlineExceeded, done}, false},
		"member already existed":            {[]error{wait, done}, true},
		"member existed before an election": {[]error{errNoServer, done}, true},
		"permanent error after an election": {[]error{rpctypes.ErrLeaderChanged, rpctypes.ErrTooManyLearners}, true},
	} {
		t.Run(name, func(t *testing.T) {
			err := retryWhile(t.Context(), wait, func(context.Context) error {
				err := tc.responses[0]
				tc.responses = tc.responses[1:]
				return err
			}, done)
			assert.Equal(t, tc.fails, err != nil, err)
			assert.Empty(t, tc.responses)
		})
	}
}

func TestRetryTimeoutIncludesLastRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tries := 0
		err := retryWhile(t.Context(), rpctypes.ErrUnhealthy, func(ctx context.Context) error {
			if tries++; tries < 3 {
				return rpctypes.ErrUnhealthy
			}
			<-ctx.Done()
			return ctx.Err()
		})
		assert.ErrorIs(t, err, context.DeadlineExceeded)
		assert.ErrorIs(t, err, rpctypes.ErrUnhealthy)
		assert.Greater(t, tries, 3, "a hanging attempt must not use up the whole timeout")
	})
}

func TestRequestsUseFollowerIfEtcdtestDidNotStartLeader(t *testing.T) {
	SkipInDefaultRun(t)
	t.Parallel()
	c := Start(t, 3)
	leader := c.Leader()
	c.servers = slices.DeleteFunc(c.all(), func(s *Server) bool { return s == leader })
	t.Cleanup(leader.close)
	c.PutSmall(1)
}

func TestPanicMessageIncludesLoggedCause(t *testing.T) {
	const logLine = `{"level":"panic","caller":"etcdserver/bootstrap.go:679","msg":"failed to create WAL","error":"no space left on device","stacktrace":"…"}` + "\n"
	assert.Equal(t, "panic: failed to create WAL: no space left on device", exitReason(logLine+"panic: failed to create WAL\n\ngoroutine 1 [running]:\n"))
	assert.Equal(t, "panic: another", exitReason(logLine+"panic: another\n"))
}
