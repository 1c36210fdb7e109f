package main

import (
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/vbauerster/mpb/v8"
	"github.com/vbauerster/mpb/v8/decor"
	"golang.org/x/term"

	"github.com/etcdjoin/etcdjoin/member"
)

// A screen prints one line per event. On a terminal, it also shows a progress bar while a member
// catches up.
type screen struct {
	terminal bool
	began    time.Time

	mu  sync.Mutex
	out io.Writer
	bar *mpb.Progress // nil if no bar is shown
}

func newScreen(out io.Writer) *screen {
	file, ok := out.(*os.File)
	return &screen{out: out, began: time.Now(), terminal: ok && term.IsTerminal(int(file.Fd()))}
}

// logf prints a line with its time.
func (s *screen) logf(format string, args ...any) {
	s.print("%6.2fs  %s\n", time.Since(s.began).Seconds(), fmt.Sprintf(format, args...))
}

// print prints text without a timestamp, above the bar if there is one.
func (s *screen) print(format string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	text := fmt.Sprintf(format, args...)
	if s.bar != nil {
		if _, err := io.WriteString(s.bar, text); err == nil {
			return
		}
	}
	_, _ = io.WriteString(s.out, text) // an output error cannot be reported
}

// A view shows one join.
type view struct {
	*screen
	joiner, leader *node
	bar            *mpb.Bar
	wait           *time.Timer // prints the current wait after a delay; nil before the first wait
	waited         string      // the text of the last wait
	promoted       bool
}

// minShownWait is how long a wait must last to be shown. Most waits are too short to read about.
const minShownWait = 300 * time.Millisecond

func (s *screen) newView(joiner, leader *node) *view {
	return &view{screen: s, joiner: joiner, leader: leader}
}

// observe shows an event of the join. It skips events that only announce a step, the error that
// Join also returns, and the warning that members share a host.
func (v *view) observe(e member.Event) {
	if e.Kind == member.Warned && strings.Contains(e.Text, "the same host") {
		return
	}
	switch e.Kind {
	case member.Adding, member.Starting, member.Removing, member.Failed:
	case member.Waiting, member.Slotted:
		v.showWait(e)
	case member.Progressed:
		v.progressed(e)
	default:
		v.showStep(e)
	}
}

// showWait shows a repeated wait only once, for example while etcd refuses the add. While the learner
// catches up, its progress is shown instead.
func (v *view) showWait(e member.Event) {
	learner := e.Member != nil && e.Member.Learner && e.Kind == member.Waiting
	text := fmt.Sprintf("%s: %s: %s", e.Name, e.Kind, e.Text)
	if v.promoted && member.ReasonOf(e.Err) != "Unhealthy" {
		text = e.Name + ": waiting: for its client port, which can take 7 s to open after a snapshot"
	}
	if text == v.waited || learner {
		return
	}
	v.waited = text
	v.endWait()
	v.wait = time.AfterFunc(minShownWait, func() { v.logf("%s", text) })
}

func (v *view) endWait() {
	if v.wait != nil {
		v.wait.Stop()
	}
}

func (v *view) showStep(e member.Event) {
	v.endWait()
	switch e.Kind {
	case member.Found:
		v.logf("%s: found: a cluster of %d; %s", e.Name, e.Voters, e.Text)
	case member.Added:
		v.logf("%s: added: %s", e.Name, e.Member)
	case member.Started:
		v.logf("%s: started", e.Name)
		v.showBar()
	case member.Promoting:
		v.hideBar()
		v.logf("%s: caught up: %s; promoting it", e.Name, v.position())
	case member.GotVote:
		v.hideBar()
		v.promoted = true
		v.logf("%s: promoted: one of %d voters", e.Name, e.Voters)
	case member.Served:
		v.logf("%s: serving: %d of %d voters may fail", e.Name, e.Margin, e.Voters)
	case member.Undone:
		v.undone(e)
	default:
		v.logf("%s: %s: %s", e.Name, e.Kind, e.Text)
	}
}

// undone shows what remains of a failed or interrupted join. A promoted member is always kept.
func (v *view) undone(e member.Event) {
	what := "undone"
	if v.promoted {
		what = "kept"
	}
	v.logf("%s: %s: %s", e.Name, what, e.Text)
}

// progressed shows the learner's progress until the promotion: as a bar on a terminal, otherwise as
// a line. The bar reappears if a requested promotion is delayed.
func (v *view) progressed(e member.Event) {
	switch {
	case v.promoted:
	case v.terminal:
		v.showBar()
	default:
		v.logf("%s: catching up: %s", e.Name, v.position())
	}
}

// showBar shows the progress bar if the output is a terminal.
func (v *view) showBar() {
	if !v.terminal || v.bar != nil {
		return
	}
	progress := mpb.New(mpb.WithOutput(v.out))
	v.bar = progress.AddBar(0,
		mpb.BarWidth(30),
		mpb.BarFillerMiddleware(v.fill),
		mpb.PrependDecorators(decor.Name(v.joiner.name)),
		mpb.AppendDecorators(decor.Any(func(decor.Statistics) string { return " " + v.position().String() })),
		mpb.BarRemoveOnComplete())
	v.swap(progress)
}

// fill makes the bar read the joiner's position each time it is drawn.
func (v *view) fill(base mpb.BarFiller) mpb.BarFiller {
	return mpb.BarFillerFunc(func(w io.Writer, st decor.Statistics) error {
		st.Total, st.Current = 1000, v.position().permille()
		return base.Fill(w, st)
	})
}

func (v *view) hideBar() {
	if v.bar == nil {
		return
	}
	v.bar.SetTotal(-1, true)
	v.swap(nil).Wait()
	v.bar = nil
}

func (v *view) close() {
	v.endWait()
	v.hideBar()
}

func (s *screen) swap(progress *mpb.Progress) *mpb.Progress {
	s.mu.Lock()
	defer s.mu.Unlock()
	old := s.bar
	s.bar = progress
	return old
}

// position reads the joiner's progress directly from the servers, because embedded servers share
// the metrics of their process. An installer that runs etcd as a separate process sets
// Config.MetricsURL and gets the index from the events.
func (v *view) position() position {
	return position{index: v.joiner.index(), leader: v.leader.index(), bytes: v.joiner.dbBytes(), leaderBytes: v.leader.dbBytes()}
}

// position is a joiner's progress, in raft entries and in received bytes of the leader's database.
type position struct {
	index, leader      uint64
	bytes, leaderBytes int64
}

func (p position) lag() uint64 { return p.leader - min(p.leader, p.index) }

// String includes the bytes while the applied index is 0, which is during the snapshot transfer.
func (p position) String() string {
	text := fmt.Sprintf("index %d of %d, lag %d", p.index, p.leader, p.lag())
	if p.index == 0 && p.leaderBytes >= 1<<20 {
		text += fmt.Sprintf(", %.1f of %.1f MiB", float64(p.bytes)/(1<<20), float64(p.leaderBytes)/(1<<20))
	}
	return text
}

// permille returns the progress from 0 to 1000, by entries or by bytes, whichever is higher.
func (p position) permille() int64 {
	if p.leader == 0 || p.leaderBytes == 0 {
		return 0
	}
	return min(1000, max(int64(1000*min(p.index, p.leader)/p.leader), 1000*p.bytes/p.leaderBytes))
}
