package etcdtest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestRaftConnectionIsDetectedFromFirstRequest(t *testing.T) {
	for head, want := range map[string]struct{ raft, known bool }{
		"":                            {false, false},
		"GET /ra":                     {false, false},
		"POST /raf":                   {false, false},
		"GET /raft/stream/message/1 ": {true, true},
		"POST /raft HTTP/1.1":         {true, true},
		"GET /version":                {false, true},
		"GET /members":                {false, true},
		"PUT /raft":                   {false, true},
		"\x16\x03\x01":                {false, true},
	} {
		raft, known := carriesRaft([]byte(head))
		assert.Equal(t, want.raft, raft, "%q", head)
		assert.Equal(t, want.known, known, "%q", head)
	}
}

func TestHealedLinkReplaysGapsBetweenHeldBytesUpToOneSecond(t *testing.T) {
	var p pauses
	at := func(ms int) time.Time { return time.UnixMilli(int64(ms)) }
	assert.Zero(t, p.before(at(0)), "nothing was held")
	assert.Zero(t, p.before(at(50)))
	p.thaw(at(5000)) // the chunk read at 50 ms was held
	assert.Equal(t, 300*time.Millisecond, p.before(at(350)))
	assert.Equal(t, 700*time.Millisecond, p.before(at(4000)), "the pauses must add up to one second")
	assert.Zero(t, p.before(at(4900)))
	assert.Zero(t, p.before(at(6000)), "a chunk read after the thaw needs no pause")
	p.thaw(at(7000))
	assert.Equal(t, 500*time.Millisecond, p.before(at(6500)), "a second thaw must replay pauses again")
}
