package decide_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/internal/decide"
)

func TestSilentPortsSurviveInKindOfWait(t *testing.T) {
	ports := decide.SilentPorts{{Member: 0x2a, Kind: decide.ClientPort}: true, {Kind: decide.PeerPort}: false}
	const stored = "no-response 0/peer/silent 2a/client/closed" // callers keep this text in their Memory
	assert.Equal(t, stored, ports.WaitKind())
	assert.Equal(t, ports, decide.SilentPortsOf(stored))
	for _, other := range []string{"", "NotLive", "fewer-revisions 2a", "no-response x/client/closed 2a"} {
		assert.Empty(t, decide.SilentPortsOf(other), other)
	}
}

func TestOnlyChangeWaitsForUnfinishedCheck(t *testing.T) {
	missing := &decide.NoResponseError{Port: decide.Port{Member: 2, Kind: decide.ClientPort}}
	assert.ErrorIs(t, decide.AwaitResponses(decide.Act{Do: decide.DoPromote}, missing).Why, missing)
	assert.Equal(t, decide.DoPromote, decide.AwaitResponses(decide.Act{Do: decide.DoPromote}, nil).Do)
	assert.Equal(t, decide.DoStart, decide.AwaitResponses(decide.Act{Do: decide.DoStart}, missing).Do)
}
