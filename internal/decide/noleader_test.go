package decide_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
)

func TestNoLeaderErrorMeansNotAppliedExceptForPromotion(t *testing.T) {
	err := &cluster.WriteError{Sent: true, Err: rpctypes.ErrNoLeader}
	assert.Equal(t, decide.NoEffect, decide.OutcomeOf(decide.DoAddLearner, err))
	assert.Equal(t, decide.NoEffect, decide.OutcomeOf(decide.DoRemove, err))
	assert.Equal(t, decide.NoEffect, decide.OutcomeOf(decide.DoUpdate, err))
	assert.Equal(t, decide.Pending, decide.OutcomeOf(decide.DoPromote, err))
}
