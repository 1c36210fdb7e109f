package main

import (
	"bufio"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/creack/pty"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/member"
)

// onTerminal runs test on a pseudo-terminal, types one answer per prompt, and returns the output.
func onTerminal(t *testing.T, answers []string, test func(*testing.T, *fixture)) string {
	keyboard, terminal, err := pty.Open()
	require.NoError(t, err)
	defer keyboard.Close()
	defer terminal.Close()
	require.NoError(t, pty.Setsize(terminal, &pty.Winsize{Rows: 50, Cols: 100}))
	written := make(chan string, 1)
	go func() {
		var all strings.Builder
		for reader := bufio.NewReader(keyboard); ; {
			b, err := reader.ReadByte()
			if err != nil {
				written <- strings.ReplaceAll(all.String(), "\r", "")
				return
			}
			all.WriteByte(b)
			secret := strings.HasSuffix(all.String(), "Password: ")
			for until := time.Now().Add(time.Minute); secret && echoes(keyboard) && time.Now().Before(until); {
				time.Sleep(time.Millisecond)
			}
			if secret || strings.HasSuffix(all.String(), "[y/N] ") {
				answers = append(answers, "") // an unexpected prompt gets an empty line
				io.WriteString(keyboard, answers[0]+"\n")
				answers = answers[1:]
			}
		}
	}()
	withCluster(t, func(t *testing.T, f *fixture) {
		f.terminal = terminal
		test(t, f)
	})
	terminal.Close()
	return <-written
}

func echoes(terminal *os.File) bool {
	settings, err := unix.IoctlGetTermios(int(terminal.Fd()), unix.TCGETS)
	return err == nil && settings.Lflag&unix.ECHO != 0
}

// erasedLine matches a line and the control codes that erase it.
var erasedLine = regexp.MustCompile(".*\n\x1b\\[1A\x1b\\[J")

func TestTerminalOutputMatchesGoldenFileAndHidesPassword(t *testing.T) {
	written := onTerminal(t, []string{"secret", "", "y"}, func(t *testing.T, f *fixture) {
		f.startWhenAdded()
		enter := func(code int, args string) {
			io.WriteString(f.terminal, "$ etcdjoin "+args+"\n")
			f.expect(code, args)
			time.Sleep(time.Minute)
		}
		enter(0, "join m4 "+newURL)
		f.SetDatabase(30 << 20)
		enter(0, "status --user root")
		assert.Equal(t, "secret", f.dialled.Password)
		enter(0, "remove m2")
		enter(1, "remove m3")
		enter(0, "remove m3")
	})
	assert.NotContains(t, written, "secret")
	golden(t, "testdata/screen.txt", erasedLine.ReplaceAllString(written, ""))
}

func TestReplaceByExistingVoterNeedsConfirmationOnTerminal(t *testing.T) {
	written := onTerminal(t, []string{"", "n", "y"}, func(t *testing.T, f *fixture) {
		f.startWhenAdded()
		f.expect(0, "join m4 "+newURL)
		f.expect(1, "replace m3 m4 "+newURL)
		f.expect(1, "replace 3 m4 "+newURL)
		assert.Len(t, f.voters(), 4)
		f.expect(0, "replace m3 m4 "+newURL)
		assert.Len(t, f.voters(), 3)
	})
	assert.Contains(t, written, "only removes voter 3")
}

func TestProgressBarMatchesGoldenFileAndIsErasedAtEnd(t *testing.T) {
	written := onTerminal(t, nil, func(t *testing.T, f *fixture) {
		o := output{stderr: f.terminal}
		for i, p := range []cluster.Progress{
			{Receiving: true, SnapshotBytes: 100 << 20},
			{Receiving: true, SnapshotBytes: 300 << 20},
			{Receiving: true, SnapshotBytes: 900 << 20},
			{Receiving: true, SnapshotBytes: 100 << 20}, // the server has restarted
			{Index: 2000, LeaderIndex: 9000},
			{Index: 7000, LeaderIndex: 9000, Rate: 500},
		} {
			p.LeaderDB, p.Elapsed = 800<<20, time.Duration(i)*10*time.Second
			o.event(member.Event{Kind: member.Progressed, Progress: &p})
			time.Sleep(1001 * time.Millisecond) // the extra millisecond keeps events apart from redraws
		}
		o.log("done\n")
	})
	assert.Equal(t, "done\n", erasedLine.ReplaceAllString(written, ""))
	frames := strings.Split(written, "\x1b[1A\x1b[J")
	golden(t, "testdata/bar.txt", strings.Join(slices.Compact(frames), ""))
}
