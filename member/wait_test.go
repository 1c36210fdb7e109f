package member

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

type frozenFor time.Duration

func (f frozenFor) Frozen() time.Duration { return time.Duration(f) }
func (frozenFor) Stop()                   {}

func TestFreezeOfProcessDoesNotCountAsWaiting(t *testing.T) {
	since := time.Now().Add(-time.Hour)
	w := &waiter{scope: &scope{config: Config{}.withDefaults()}, freeze: frozenFor(0)}
	w.current = waiting{wait: wait{why: assert.AnError, limit: time.Minute}, since: since, idleSince: since, longest: time.Minute}
	assert.ErrorIs(t, w.expired(), assert.AnError)
	w.freeze = frozenFor(time.Hour)
	assert.NoError(t, w.expired())
}
