package faults_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/internal/pace"
)

// A breakage is a lasting fault of one voter.
type breakage struct {
	name  string
	cause func(*brokenSite)
	// margin is the highest Margin that Look may report among three voters, if the broken one was a follower or the leader.
	margin [2]int
}

var (
	// A hung disk has two outcomes. If only the log hangs, the server keeps reporting its last status, so Margin counts a
	// follower. If a commit of the database hangs too, the server may report nothing.
	logHangs = breakage{"log hangs", func(b *brokenSite) {
		b.delaySyncs(time.Hour, "member/wal/0000000000000000-0000000000000000.wal")
	}, [2]int{1, 0}}
	diskHangs   = breakage{"disk hangs", func(b *brokenSite) { b.delaySyncs(time.Hour, "") }, [2]int{1, 0}}
	linksCut    = breakage{"peer links cut", (*brokenSite).cutPeerLinks, [2]int{0, 0}}
	inboundCut  = breakage{"inbound links cut", func(b *brokenSite) { b.broken.Link().Cut() }, [2]int{1, 1}}
	dataDeleted = breakage{"data deleted", func(b *brokenSite) { require.NoError(b.t, os.RemoveAll(b.broken.Dir)) }, [2]int{1, 1}}
	crashLoop   = breakage{"crash loop", (*brokenSite).crashRepeatedly, [2]int{1, 1}}
)

var breakages = []breakage{
	crashLoop, logHangs, diskHangs, linksCut, inboundCut, dataDeleted,
	{"killed", func(b *brokenSite) { b.broken.Kill() }, [2]int{0, 0}},
	{"frozen", func(b *brokenSite) { b.broken.Pause() }, [2]int{0, 0}},
	{"database hangs", func(b *brokenSite) { b.delaySyncs(time.Hour, "member/snap/db") }, [2]int{1, 1}},
	{"slow disk", func(b *brokenSite) { b.delaySyncs(2*time.Second, "") }, [2]int{1, 1}},
	{"no file descriptors", func(b *brokenSite) { require.NoError(b.t, b.tool("prlimit", "--nofile=3", "--pid", b.pid()).Run()) }, [2]int{1, 1}},
}

func (f breakage) needsLinks() bool { return strings.HasSuffix(f.name, "links cut") }

// sendsNothing reports whether the voter responds to clients, while the leader receives nothing from it.
func (f breakage) sendsNothing() bool {
	return f.name == logHangs.name || f.name == diskHangs.name || f.name == linksCut.name
}

func (b *brokenSite) cutPeerLinks() {
	b.broken.Link().Cut()
	b.added.Link().Cut(etcdtest.OnlyFrom(b.broken))
	for _, s := range b.healthy {
		s.Link().Cut(etcdtest.OnlyFrom(b.broken))
	}
}

// tool returns a command. It skips the test if the program is missing.
func (b *brokenSite) tool(program string, args ...string) *exec.Cmd {
	if _, err := exec.LookPath(program); err != nil {
		b.t.Skipf("needs %s to inject the fault", program)
	}
	return exec.CommandContext(b.t.Context(), program, args...)
}

// pid returns the process ID of the broken server, which is a child of the test.
func (b *brokenSite) pid() string {
	pid, err := b.tool("pgrep", "-P", fmt.Sprint(os.Getpid()), "-f", "data-dir="+b.broken.Dir+" ").Output()
	require.NoError(b.t, err)
	return strings.TrimSpace(string(pid))
}

// delaySyncs delays each fdatasync of a file in the data directory, or of all files if it is "".
func (b *brokenSite) delaySyncs(delay time.Duration, file string) {
	args := []string{"-f", "-o", os.DevNull, "-p", b.pid(), "-e", "trace=fdatasync", "-e", fmt.Sprintf("inject=fdatasync:delay_enter=%.0fs", delay.Seconds())}
	if file != "" {
		args = append(args, "-P", filepath.Join(b.broken.Dir, file))
	}
	strace := b.tool("strace", args...)
	messages, err := strace.StderrPipe()
	require.NoError(b.t, err)
	require.NoError(b.t, strace.Start())
	b.endFault = sync.OnceFunc(func() { _ = strace.Process.Kill(); _ = strace.Wait() })
	first, _ := bufio.NewReader(messages).ReadString('\n')
	if strings.Contains(first, "ptrace") && os.Geteuid() != 0 {
		b.t.Skip("needs root or kernel.yama.ptrace_scope=0:", first)
	}
	require.Contains(b.t, first, "attached")
	go func() { _, _ = io.Copy(io.Discard, messages) }()
}

// crashRepeatedly kills the server every three seconds, and restarts it after systemd's default pause.
func (b *brokenSite) crashRepeatedly() {
	ctx, cancel := context.WithCancel(b.t.Context())
	var loop sync.WaitGroup
	b.endFault = func() { cancel(); loop.Wait() }
	loop.Go(func() {
		for ctx.Err() == nil {
			b.broken.Kill()
			time.Sleep(100 * time.Millisecond)
			_ = b.broken.Start("") // it fails after the removal
			pace.Sleep(ctx, 3*time.Second)
		}
	})
}
