package etcdtest

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
)

// stopped reports whether all threads of the process have stopped. On a busy machine, a server can
// still respond to a request after SIGSTOP was sent.
func stopped(pid int) bool {
	stats, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
	if err != nil || len(stats) == 0 {
		return true // the process has ended
	}
	for _, file := range stats {
		stat, err := os.ReadFile(file)
		if err != nil {
			continue // the thread has ended
		}
		// The format is "pid (name) state …", and the name may contain any character.
		_, state, _ := bytes.Cut(stat[bytes.LastIndexByte(stat, ')'):], []byte(" "))
		if len(state) == 0 || !bytes.ContainsRune([]byte("TtZ"), rune(state[0])) { // T: stopped, t: stopped while traced, Z: zombie
			return false
		}
	}
	return true
}
