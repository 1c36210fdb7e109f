package etcdtest

import (
	"strings"
	"sync"
)

// tailBytes is how much of a server's log is kept. A joiner can write
// thousands of lines a second for minutes, so a file would have no bound.
const tailBytes = 256 << 10

// tail keeps the last bytes written to it. It is safe for use by many
// goroutines and never fails.
type tail struct {
	mu   sync.Mutex
	data []byte
	run  int           // the offset in data of the last start
	grew chan struct{} // closed at the next write; nil without waiters
}

// Write implements [io.Writer].
func (t *tail) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.data = append(t.data, p...)
	if t.grew != nil {
		close(t.grew)
		t.grew = nil
	}
	// Drop old bytes only at twice tailBytes, so that a byte is moved once on average.
	if cut := len(t.data) - tailBytes; cut > tailBytes {
		t.data = append(t.data[:0], t.data[cut:]...)
		t.run = max(0, t.run-cut)
	}
	return len(p), nil
}

// Sync implements zapcore.WriteSyncer.
func (t *tail) Sync() error { return nil }

// String returns the retained log.
func (t *tail) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return string(t.data[max(0, len(t.data)-tailBytes):])
}

// begin marks the start of a new run in the log.
func (t *tail) begin() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.run = len(t.data)
}

// sinceStart returns the retained log since the last start.
func (t *tail) sinceStart() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return string(t.data[max(t.run, len(t.data)-tailBytes):])
}

// lastLines returns up to n lines from the end of the log.
func (t *tail) lastLines(n int) string {
	lines := strings.Split(strings.TrimSuffix(t.String(), "\n"), "\n")
	return strings.Join(lines[max(0, len(lines)-n):], "\n")
}

// linesWith returns the lines of a log that contain text.
func linesWith(log, text string) []string {
	var lines []string
	for line := range strings.Lines(log) {
		if strings.Contains(line, text) {
			lines = append(lines, strings.TrimSuffix(line, "\n"))
		}
	}
	return lines
}

// more returns a channel that is closed at the next write.
func (t *tail) more() <-chan struct{} {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.grew == nil {
		t.grew = make(chan struct{})
	}
	return t.grew
}
