package main

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/creack/pty"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

// asProgram is the environment variable that makes the test binary run main. Tests with signals or
// a terminal use it.
const asProgram = "QUICKSTART_AS_PROGRAM"

// heldAt is an environment variable. After printing its value, the program waits for a signal.
// Otherwise the program could continue before the test has sent the signal.
const heldAt = "QUICKSTART_HELD_AT"

func TestMain(m *testing.M) {
	if at := os.Getenv(heldAt); at != "" {
		os.Exit(run(context.Background(), os.Args[1:], pausingWriter{os.Stdout, at}, os.Stderr))
	}
	if os.Getenv(asProgram) != "" {
		main()
	}
	goleak.VerifyTestMain(leakWaiter{m})
}

// leakWaiter delays the leak check, because connections between embedded servers remain for five
// seconds after etcd has stopped.
type leakWaiter struct{ *testing.M }

func (p leakWaiter) Run() int {
	code := p.M.Run()
	for end := time.Now().Add(time.Minute); goleak.Find() != nil && time.Now().Before(end); {
	}
	return code
}

type pausingWriter struct {
	io.Writer
	at string
}

func (h pausingWriter) Write(b []byte) (int, error) {
	if !strings.Contains(string(b), h.at) {
		return h.Writer.Write(b)
	}
	received := make(chan os.Signal, 1)
	signal.Notify(received, os.Interrupt, syscall.SIGTERM)
	defer signal.Stop(received)
	n, err := h.Writer.Write(b)
	<-received
	return n, err
}

// runTimeout is the timeout for one run. It allows for a busy machine.
const runTimeout = 5 * time.Minute

// program returns a command that runs main in a child process, and its temporary directory.
func program(t *testing.T, args ...string) (cmd *exec.Cmd, tmp string) {
	ctx, cancel := context.WithTimeout(t.Context(), runTimeout)
	t.Cleanup(cancel)
	cmd, tmp = exec.CommandContext(ctx, os.Args[0], args...), t.TempDir()
	cmd.Env = append(os.Environ(), asProgram+"=1", "TMPDIR="+tmp)
	return cmd, tmp
}

// outcome is what a run printed and how it ended.
type outcome struct {
	code        int
	out, errOut string
}

// runFor runs the program in this process. It calls watch with each piece of output. watch may call
// interrupt to simulate Ctrl-C.
func runFor(t *testing.T, watch func(text string, interrupt func()), args ...string) outcome {
	t.Helper()
	tmp := t.TempDir()
	t.Setenv("TMPDIR", tmp)
	ctx, interrupt := context.WithTimeout(t.Context(), runTimeout)
	defer interrupt()
	var out, errOut bytes.Buffer
	code := run(ctx, args, watched{&out, func(text string) { watch(text, interrupt) }}, &errOut)
	t.Logf("exit code %d\n%s%s", code, out.String(), errOut.String())
	assertEmpty(t, tmp)
	return outcome{code, out.String(), errOut.String()}
}

func noInterrupt(string, func()) {}

// assertEmpty checks that the program cleaned up its temporary directory.
func assertEmpty(t *testing.T, tmp string) {
	t.Helper()
	left, err := os.ReadDir(tmp)
	require.NoError(t, err)
	assert.Empty(t, left)
}

type watched struct {
	io.Writer
	seen func(string)
}

func (w watched) Write(b []byte) (int, error) {
	n, err := w.Writer.Write(b)
	w.seen(string(b))
	return n, err
}

// interruptAt simulates Ctrl-C when a line about member-2 contains text. The joining goroutine
// prints the events, so the interrupt arrives before the next step.
func interruptAt(text string) func(string, func()) {
	return func(line string, interrupt func()) {
		if strings.Contains(line, "member-2: "+text) {
			interrupt()
		}
	}
}

var lastLine = regexp.MustCompile(`\nwrites: [1-9]\d* acknowledged, 0 lost\n$`)

// row matches a voter in the table: ID, name, role, peer URL, raft index, tolerated failures.
var row = regexp.MustCompile(`(?m)^[0-9a-f]+ +(member-\d) +voter +http://127\.0\.0\.1:\d+ +\d+ +(\d)$`)

// voters returns the voters' names and the number of tolerated failures from the table.
func (o outcome) voters(t *testing.T) (names, margin string) {
	t.Helper()
	assert.NotRegexp(t, `learner +http`, o.out, "the table still lists a learner")
	for _, r := range row.FindAllStringSubmatch(o.out, -1) {
		names, margin = names+" "+r[1], r[2]
	}
	return strings.TrimSpace(names), margin
}

func TestJoinsTwoMembersUnderLoad(t *testing.T) {
	o := runFor(t, noInterrupt)
	assert.Equal(t, exitDone, o.code)
	assert.Empty(t, o.errOut)
	assert.Regexp(t, lastLine, o.out)
	names, margin := o.voters(t)
	assert.Equal(t, "member-1 member-2 member-3", names)
	assert.Equal(t, "1", margin)
	for _, name := range []string{"member-2", "member-3"} {
		rest := o.out
		for _, event := range []string{"found: ", "added: learner ", "started", "catching up: index ", "caught up: ", "promoted: ", "serving: "} {
			_, after, ok := strings.Cut(rest, name+": "+event)
			require.True(t, ok, "%s: event %q is missing or out of order", name, event)
			rest = after
		}
	}
	assert.NotContains(t, o.out, "\x1b", "escape sequences without a terminal")
}

func TestOneVoterNeedsNoJoin(t *testing.T) {
	o := runFor(t, noInterrupt, "-voters", "1")
	assert.Equal(t, exitDone, o.code)
	assert.Regexp(t, lastLine, o.out)
	names, margin := o.voters(t)
	assert.Equal(t, "member-1", names)
	assert.Equal(t, "0", margin)
}

func TestRefusesWrongFlags(t *testing.T) {
	for name, tc := range map[string]struct {
		args    []string
		message string
	}{
		"no voter":           {[]string{"-voters=0"}, "-voters 0: a cluster has at least one member"},
		"negative voters":    {[]string{"-voters=-3"}, "-voters -3: a cluster has at least one member"},
		"too many voters":    {[]string{"-voters=8"}, "-voters 8: etcd advises against more than 7"},
		"non-numeric voters": {[]string{"-voters=many"}, `invalid value "many" for flag -voters`},
		"negative size":      {[]string{"-size=-1"}, "-size -1: must not be negative"},
		"size too large":     {[]string{"-size=1000000"}, "-size 1000000: at most 2048 MiB"},
		"unknown flag":       {[]string{"-learners=1"}, "flag provided but not defined: -learners"},
		"flag with no dash":  {[]string{"voters=3"}, `"voters=3"`},
	} {
		t.Run(name, func(t *testing.T) {
			o := runFor(t, noInterrupt, tc.args...)
			assert.Equal(t, exitUsage, o.code)
			assert.Empty(t, o.out)
			assert.Contains(t, o.errOut, "quickstart: ")
			assert.Contains(t, o.errOut, tc.message)
		})
	}
}

func TestHelpIsNoError(t *testing.T) {
	o := runFor(t, noInterrupt, "-h")
	assert.Equal(t, exitDone, o.code)
	assert.Contains(t, o.errOut, "-size")
	assert.Contains(t, o.errOut, "-voters")
}

func TestJoinInterruptedBeforePromotionIsUndone(t *testing.T) {
	for _, at := range []string{"added", "started", "catching up"} {
		t.Run("when "+at, func(t *testing.T) {
			o := runFor(t, interruptAt(at), "-size=4")
			assert.Equal(t, exitInterrupted, o.code)
			assert.Empty(t, o.errOut)
			assert.Contains(t, o.out, "member-2: undone: the entry was removed")
			assert.Regexp(t, lastLine, o.out)
			names, margin := o.voters(t)
			assert.Equal(t, "member-1", names)
			assert.Equal(t, "0", margin)
		})
	}
}

func TestInterruptBeforeAddLeavesMembersUnchanged(t *testing.T) {
	o := runFor(t, interruptAt("found"))
	assert.Equal(t, exitInterrupted, o.code)
	assert.NotContains(t, o.out, "member-2: added")
	assert.Regexp(t, lastLine, o.out)
	names, _ := o.voters(t)
	assert.Equal(t, "member-1", names)
}

func TestInterruptDuringPreloadSkipsJoins(t *testing.T) {
	o := runFor(t, func(line string, interrupt func()) {
		if strings.Contains(line, "preloading") {
			interrupt()
		}
	}, "-size=64")
	assert.Equal(t, exitInterrupted, o.code)
	assert.True(t, strings.HasSuffix(o.out, "\nwrites: 0 acknowledged, 0 lost\n"))
	names, _ := o.voters(t)
	assert.Equal(t, "member-1", names)
}

func TestInterruptAfterPromotionKeepsVoter(t *testing.T) {
	o := runFor(t, interruptAt("promoted"))
	assert.Equal(t, exitInterrupted, o.code)
	assert.Contains(t, o.out, "member-2: kept: voter ")
	assert.Regexp(t, lastLine, o.out)
	names, margin := o.voters(t)
	assert.Equal(t, "member-1 member-2", names)
	assert.Equal(t, "0", margin)
}

func TestFirstSignalUndoesJoin(t *testing.T) {
	t.Parallel()
	cmd, tmp := program(t, "-size=16")
	out, wait := signalAt(t, cmd, "member-2: added", os.Interrupt)
	assert.Equal(t, exitInterrupted, wait())
	assert.Contains(t, out(), "interrupted: undoing the current join")
	assert.Contains(t, out(), "member-2: undone: the entry was removed")
	assert.Regexp(t, lastLine, out())
	names, _ := outcome{out: out()}.voters(t)
	assert.Equal(t, "member-1", names)
	assertEmpty(t, tmp)
}

func TestSecondSignalExitsImmediately(t *testing.T) {
	t.Parallel()
	cmd, tmp := program(t, "-size=16")
	// Send two different signals, because the kernel may merge identical ones. Pause the process so
	// that they arrive together; otherwise it could exit normally before the second.
	out, wait := signalAt(t, cmd, "member-1: preloading", syscall.SIGSTOP, os.Interrupt, syscall.SIGTERM, syscall.SIGCONT)
	began := time.Now()
	assert.Equal(t, exitInterrupted, wait())
	assert.Less(t, time.Since(began), time.Minute)
	assert.NotContains(t, out(), "writes: ")
	assertEmpty(t, tmp)
}

// signalAt starts cmd and sends it the signals when it has printed text.
func signalAt(t *testing.T, cmd *exec.Cmd, text string, signals ...os.Signal) (out func() string, wait func() int) {
	t.Helper()
	pipe, err := cmd.StdoutPipe()
	require.NoError(t, err)
	cmd.Stderr = os.Stderr
	cmd.Env = append(cmd.Env, heldAt+"="+text)
	require.NoError(t, cmd.Start())
	var all strings.Builder
	lines := bufio.NewScanner(pipe)
	for lines.Scan() {
		all.WriteString(lines.Text() + "\n")
		if strings.Contains(lines.Text(), text) {
			break
		}
	}
	for _, s := range signals {
		require.NoError(t, cmd.Process.Signal(s))
	}
	return all.String, func() int {
		for lines.Scan() {
			all.WriteString(lines.Text() + "\n")
		}
		_ = cmd.Wait() // the caller checks the exit code
		t.Logf("exit code %d\n%s", cmd.ProcessState.ExitCode(), all.String())
		return cmd.ProcessState.ExitCode()
	}
}

func TestShowsABarOnATerminal(t *testing.T) {
	t.Parallel()
	cmd, tmp := program(t, "-voters=2", "-size=16")
	terminal, err := pty.StartWithSize(cmd, &pty.Winsize{Rows: 40, Cols: 120})
	require.NoError(t, err)
	defer terminal.Close()
	var out bytes.Buffer
	var wg sync.WaitGroup
	wg.Go(func() { _, _ = io.Copy(&out, terminal) }) // Copy fails when the program exits
	require.NoError(t, cmd.Wait())
	wg.Wait()
	assert.Regexp(t, `member-2 \[=*>?-*\]  index \d+ of \d+, lag \d+`, out.String())
	assert.NotContains(t, out.String(), "catching up: ")
	assert.Contains(t, out.String(), "member-1: preloaded 16 MiB")
	assertEmpty(t, tmp)
	assert.Regexp(t, lastLine, strings.ReplaceAll(out.String(), "\r\n", "\n"))
}
