package decide_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/internal/reason"
)

func TestMoveLeaderDoesNotSucceedDuringElection(t *testing.T) {
	c := joinCaseWith()
	c.Snapshot.Leader = 0
	assert.NoError(t, waitsFor(reason.ErrNoQuorum).differs(movingLeader(c, 0, 1)))
}
