package main

import (
	"bufio"
	"context"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

// asProgram is the environment variable that makes the test binary run main.
const asProgram = "QUICKSTART_AS_PROGRAM"

func TestMain(m *testing.M) {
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

// runProgram runs main in a child process, and sends the signals when the preload begins.
func runProgram(t *testing.T, args string, signals ...os.Signal) (code int, stdout, stderr string) {
	t.Parallel()
	wait := startProgram(t, args)
	return wait(signals...)
}

// startProgram starts the child process of runProgram. The returned function does the rest.
func startProgram(t *testing.T, args string) (wait func(...os.Signal) (code int, stdout, stderr string)) {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(cancel)
	var errOut strings.Builder
	cmd, tmp := exec.CommandContext(ctx, os.Args[0], strings.Fields(args)...), t.TempDir()
	cmd.Env, cmd.Stderr = append(os.Environ(), asProgram+"=1", "TMPDIR="+tmp), &errOut
	pipe, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	return func(signals ...os.Signal) (code int, stdout, stderr string) {
		for lines := bufio.NewScanner(pipe); lines.Scan(); {
			if stdout += lines.Text() + "\n"; strings.Contains(lines.Text(), "preloading") {
				for _, s := range signals {
					assert.NoError(t, cmd.Process.Signal(s))
				}
			}
		}
		t.Logf("%v\n%s%s", cmd.Wait(), stdout, &errOut)
		left, err := os.ReadDir(tmp)
		require.NoError(t, err)
		assert.Empty(t, left)
		return cmd.ProcessState.ExitCode(), stdout, errOut.String()
	}
}

var (
	lastLine = regexp.MustCompile(`\nwrites: [1-9]\d* acknowledged, 0 lost\n$`)
	voterRow = regexp.MustCompile(`(?m)^[0-9a-f]+ +(member-\d) +voter +http://127\.0\.0\.1:\d+$`)
)

// assertEnd checks that the table lists only these voters, and that no write was lost.
func assertEnd(t *testing.T, out, voters string) {
	t.Helper()
	var names []string
	for _, row := range voterRow.FindAllStringSubmatch(out, -1) {
		names = append(names, row[1])
	}
	assert.Equal(t, voters, strings.Join(names, " "))
	assert.NotRegexp(t, `learner +http`, out)
	assert.Regexp(t, lastLine, out)
}

func TestOneVoterNeedsNoJoin(t *testing.T) {
	code, out, _ := runProgram(t, "-voters 1 -size 1")
	assert.Zero(t, code)
	assertEnd(t, out, "member-1")
}

func TestRefusesWrongFlags(t *testing.T) {
	for args, message := range map[string]string{
		"-voters=0": "from 1 to 7", "-voters=8": "from 1 to 7", "-voters=many": `invalid value "many"`,
		"-size=-1": "from 0 to 2048", "-size=2049": "from 0 to 2048", "-learners=1": "not defined", "voters=3": `"voters=3"`,
	} {
		t.Run(args, func(t *testing.T) {
			code, out, errOut := runProgram(t, args)
			assert.Equal(t, exitUsage, code)
			assert.Empty(t, out)
			assert.Contains(t, errOut, message)
		})
	}
}

func TestHelpIsNoError(t *testing.T) {
	code, _, errOut := runProgram(t, "-h")
	assert.Zero(t, code)
	assert.Regexp(t, "(?s)-size.*-voters", errOut)
}

func TestInterruptDuringPreloadSkipsJoins(t *testing.T) {
	code, out, errOut := runProgram(t, "-size=1024", os.Interrupt)
	assert.Equal(t, exitInterrupted, code)
	assert.Empty(t, errOut)
	assertEnd(t, out, "member-1")
}

// The signals differ, because the kernel may merge identical ones. The pause makes them arrive together.
func TestSecondSignalExitsAndDeletesData(t *testing.T) {
	code, _, _ := runProgram(t, "-size=1024", syscall.SIGSTOP, os.Interrupt, syscall.SIGTERM, syscall.SIGCONT)
	assert.Equal(t, exitInterrupted, code)
}
