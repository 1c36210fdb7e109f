package decide_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/etcdjoin/etcdjoin/internal/decide"
)

func TestPromotionCountsAsRefusedAfterAppliedIndexTimeout(t *testing.T) {
	var unsent decide.Promotion
	for _, err := range []error{
		rpctypes.ErrTimeoutWaitAppliedIndex, rpctypes.ErrGRPCTimeoutWaitAppliedIndex,
		fmt.Errorf("leader: %w", rpctypes.ErrGRPCTimeoutWaitAppliedIndex),
	} {
		assert.Equal(t, unsent.After(rpctypes.ErrMemberLearnerNotReady), unsent.After(err))
	}
	assert.Equal(t, decide.PromotionPending, unsent.After(rpctypes.ErrTimeout))
}
