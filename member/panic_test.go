package member_test

import (
	"context"
	"runtime"
	"runtime/debug"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/member"
)

// joinWithObserver returns the value and the stack trace of the panic that reaches the caller of Join.
func joinWithObserver(t *testing.T, observe func(member.Event)) (recovered any, trace string) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		defer func() { recovered, trace = recover(), string(debug.Stack()) }()
		_, err := joinerAt(t, clusterOf(3), "new", peerURL(4), func(c *member.Config) { c.Observe = observe }).Join(t.Context(), peerURL(4))
		assert.NoError(t, err)
	})
	return recovered, trace
}

func panickingObserver(member.Event) { panic(assert.AnError) }

func TestPanicInObserveReachesCallerWithItsValueAndTrace(t *testing.T) {
	recovered, trace := joinWithObserver(t, panickingObserver)
	assert.Same(t, assert.AnError, recovered)
	assert.Contains(t, trace, "panickingObserver")
}

func TestJoinSucceedsIfObserveKeepsItsThreadLocked(t *testing.T) {
	recovered, _ := joinWithObserver(t, func(member.Event) { runtime.LockOSThread() })
	assert.Nil(t, recovered)
}

func TestPanicInExitedIsReportedAsWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var warnings []string
		_, err := joinerAt(t, clusterOf(3), "new", peerURL(4), collectWarnings(&warnings), func(c *member.Config) {
			c.Exited = func(context.Context) *cluster.ExitError { panic("broken") }
		}).Join(t.Context(), peerURL(4))
		require.NoError(t, err)
		assert.Regexp(t, "the Exited hook failed: it panicked at .*: broken", warnings)
	})
}
