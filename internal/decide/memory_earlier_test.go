package decide

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/lifesign"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

func TestEmptyInitialClusterOfEarlierVersionIsNoRestart(t *testing.T) {
	assert.False(t, Memory{Started: 4, Starts: 1}.launch().Restart)

	restart := Launch{State: Launched, Starts: 1, Restart: true}
	assert.Equal(t, restart, Journal{Entry: Entry{ID: 4, Server: restart}}.Memory(time.Now()).launch())
}

func TestSignOfEarlierVersionIsNoCrashLoop(t *testing.T) {
	for sign, want := range map[string]bool{
		"its peer port responds (cluster c1)":     false,
		"its peer port responds: bad certificate": false,
		"leader 1 received its traffic within 1s": false,
		lifesign.PeerPort.Text("cluster c1"):      true,
	} {
		assert.Equal(t, want, mayCrashLoop(cluster.Seen{Silence: cluster.Silence{Sign: sign}}, reason.ErrDataLost), sign)
	}
}
