package decide_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

func TestLearnerProvenDownIsKeptUntilEvictAfter(t *testing.T) {
	for age, next := range map[time.Duration]want{time.Hour - time.Second: waitsFor(reason.ErrSlotTaken), time.Hour: does(decide.DoRemove)} {
		c := joinCaseWith(seen(4, aLearner, unstartedAndDead, listedFor(age)))
		c.Policy.Slot, c.Policy.EvictAfter, c.Slot.Learners = decide.EvictStalled, time.Hour, 1
		assert.NoError(t, next.differs(decide.Joining(c)), age)
	}
}

func TestPromoterKeepsUnstartedLearnerWithDataOnThisHost(t *testing.T) {
	c := joinCaseWith(*joiner(aLearner, unstartedAndDead))
	c.Strategy, c.Policy.Slot, c.Entry = decide.Tending{}, decide.EvictStalled, launched(joinerID)
	assert.Equal(t, decide.DoRemove, decide.Joining(c).Do)
	c.Data = dataOf(joinerID)
	assert.Equal(t, decide.DoWait, decide.Joining(c).Do)
}
