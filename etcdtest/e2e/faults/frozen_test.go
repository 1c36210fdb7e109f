package faults_test

import (
	"fmt"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/etcdtest"
)

// A whole host stands still for longer than StallTimeout in the middle of its join, as a
// virtual machine does that is moved, and goes on. The joining process is a moment ahead of
// its server, and must not take the time of both for the server's silence.
func TestAHostThatStoodStillGoesOnWithItsJoin(t *testing.T) {
	t.Parallel()
	c := etcdtest.Start(t, 1, etcdtest.WithVersion("3.7.4"))
	s := c.NewServer("second")
	var pid int
	var frozen sync.WaitGroup
	err := runChild(t, c, s, childStall+"=10s", func(line string) {
		if _, err := fmt.Sscanf(line, "pid %d", &pid); err == nil || !strings.HasPrefix(line, "start ") {
			return
		}
		s.Pause()
		frozen.Go(func() {
			time.Sleep(time.Second)
			assert.NoError(t, syscall.Kill(pid, syscall.SIGSTOP))
			time.Sleep(12 * time.Second)
			assert.NoError(t, syscall.Kill(pid, syscall.SIGCONT))
			time.Sleep(300 * time.Millisecond)
			s.Resume()
		})
	})
	frozen.Wait()
	require.NoError(t, err)
}
