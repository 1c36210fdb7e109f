package decide_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

func TestJoinReturnsErrVoterIfUnnamedVoterRespondsAtItsPeerURL(t *testing.T) {
	c := joinCaseWith()
	c.Snapshot = snapshot(append(live(2, 1), *joiner(nameless))...)
	assert.NoError(t, refuses(reason.ErrVoter).differs(decide.Joining(c)))
}

func TestJoinWaitsForStoppedServerToReleasePeerURL(t *testing.T) {
	c := joinCaseWith()
	c.URLChecks = []decide.URLCheck{{URL: joinerURL, Replies: []cluster.Reply{{Status: 200}}}}
	c.StoppedAt = now.Add(-time.Second)
	assert.NoError(t, waitsFor(reason.ErrURLInUse).differs(decide.Joining(c)))
	c.StoppedAt = now.Add(-time.Minute)
	assert.NoError(t, refuses(reason.ErrURLInUse).differs(decide.Joining(c)))
}

func TestBlockedStartHookGetsBarrierOnlyWithQuorum(t *testing.T) {
	assert.Equal(t, decide.DoProve, decide.DuringStart(cluster.Snapshot{}, joiner().Member).Do)
	assert.Equal(t, decide.DoWait, decide.DuringStart(cluster.Snapshot{NoQuorum: true}, joiner().Member).Do)
}

func TestBlockingJoinWaitsLimitedTimeForClientPortThatMayBeOpen(t *testing.T) {
	c := joinCaseWith()
	c.Policy.StallTimeout = time.Minute
	pending := decide.Exposure{Pending: true}
	for _, do := range []decide.Do{decide.DoPromote, decide.DoDone} {
		act := decide.Act{Do: do}
		c.Mode = decide.Blocking
		assert.ErrorContains(t, decide.ConfirmClosed(c, act, pending, time.Second).Why, "whether it requires a certificate")
		assert.Equal(t, act, decide.ConfirmClosed(c, act, pending, decide.PortDelay), "the port may be unreachable")
		assert.Equal(t, act, decide.ConfirmClosed(c, act, decide.Exposure{}, time.Second))
		c.Mode = decide.StepWithMemory
		assert.Equal(t, act, decide.ConfirmClosed(c, act, pending, time.Second), "each Step would begin the wait again")
	}
}
