package facts_test

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
)

// The benchmark's downtime of a restart includes this wait. etcd sometimes skips it, so the test tries several stops.
func TestStoppedVoterWaitsOneSecondForItsPeerConnections(t *testing.T) {
	level.Need(t, level.Large)
	t.Parallel()
	c := etcdtest.Start(t, 3, kit.AsProcess)
	voter := c.Servers()[0]
	for range 8 {
		time.Sleep(3 * time.Second)
		voter.Stop()
		waited := loggedAt(t, voter, "stopped serving peer traffic").Sub(loggedAt(t, voter, "stopping serving peer traffic"))
		t.Log("the peer port has closed after", waited)
		if waited > 900*time.Millisecond {
			return
		}
		require.NoError(t, voter.Start(""))
		require.NoError(t, voter.WaitServing(kit.Within(t, time.Minute)))
	}
	t.Error("etcd has never waited for its peer connections")
}

// loggedAt returns the time of the server's last log line with the given text.
func loggedAt(t *testing.T, s *etcdtest.Server, text string) time.Time {
	lines := s.LogLines(text)
	require.NotEmpty(t, lines, text)
	var line struct {
		At time.Time `json:"ts"`
	}
	require.NoError(t, json.Unmarshal([]byte(lines[len(lines)-1]), &line))
	return line.At
}
