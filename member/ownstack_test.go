package member_test

import (
	"context"
	"runtime"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/member"
)

// joinWithObserver returns the value of the panic that reaches the caller of Join.
func joinWithObserver(t *testing.T, observe func(member.Event)) (recovered any) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		defer func() { recovered = recover() }()
		_, _ = joinerAt(t, clusterOf(3), "new", hostURL(4), func(c *member.Config) { c.Observe = observe }).Join(t.Context(), hostURL(4))
	})
	return recovered
}

func TestPanicInObserveReachesCallerUnchanged(t *testing.T) {
	assert.Same(t, assert.AnError, joinWithObserver(t, func(member.Event) { panic(assert.AnError) }))
}

func TestRuntimeErrorInObserveNamesItsLine(t *testing.T) {
	var events []member.Event
	err, ok := joinWithObserver(t, func(e member.Event) { events[len(e.Name)] = e }).(runtime.Error)
	require.True(t, ok)
	assert.Regexp(t, `(?s)index out of range.*ownstack_test\.go:\d+`, err.Error())
}

func TestPanicInExitedIsReportedAsWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var warnings []string
		_, err := joinerAt(t, clusterOf(3), "new", hostURL(4), collectWarnings(&warnings), func(c *member.Config) {
			c.Exited = func(context.Context) *cluster.ExitError { panic("broken") }
		}).Join(t.Context(), hostURL(4))
		require.NoError(t, err)
		assert.Regexp(t, "the Exited hook failed: it panicked at .*: broken", warnings)
	})
}
