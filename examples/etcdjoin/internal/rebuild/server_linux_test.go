package rebuild

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/examples/etcdjoin/internal/exitcode"
	"github.com/etcdjoin/etcdjoin/member"
)

// startOn starts a server that locks its database, and is ready after delay.
func startOn(ctx context.Context, t *testing.T, h *podHost, delay time.Duration) error {
	h.hooks.Start = func(context.Context, member.StartSpec) error { h.lockDatabase(t); return nil }
	r, began := &rebuild{dataHost: h.dataHost, data: cluster.DataInfo{MemberID: 1}}, time.Now()
	return r.startAndAwait(ctx, "for a test", func(context.Context) (bool, error) { return time.Since(began) >= delay, nil })
}

func TestStartIgnoresExitOfEarlierRunButEndsAtNewExit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, exit := newPodHost(t, "0"), &cluster.ExitError{Code: 1, Ended: time.Now()}
		h.hooks.Exited = func(context.Context) *cluster.ExitError { return exit }
		require.NoError(t, startOn(t.Context(), t, h, time.Minute))

		h = newPodHost(t, "0")
		h.hooks.Exited = func(context.Context) *cluster.ExitError { return &cluster.ExitError{Code: 1, Ended: time.Now()} }
		err := startOn(t.Context(), t, h, time.Minute)
		require.ErrorAs(t, err, &exit)
		var coded exitcode.Error
		require.ErrorAs(t, err, &coded)
		assert.Equal(t, exitcode.Operator, coded.Code)
	})
}

func TestStartEndsWithItsContextIfExitedHookHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newPodHost(t, "0")
		h.hooks.Exited = func(context.Context) *cluster.ExitError { <-t.Context().Done(); return nil }
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		assert.ErrorIs(t, startOn(ctx, t, h, time.Hour), context.DeadlineExceeded)
	})
}

func TestStartWaitsLongerThanKubeletsDelayAndThenStalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newPodHost(t, "0")
		require.NoError(t, startOn(t.Context(), t, h, 6*time.Minute))
		assert.Contains(t, h.notes.String(), "waiting for etcd's first response")
		assert.ErrorIs(t, startOn(t.Context(), t, newPodHost(t, "0"), time.Hour), member.ErrStalled)
	})
}

// The Start hook of startOn would fail to lock the database.
func TestStartLeavesRunningServerAlone(t *testing.T) {
	h := newPodHost(t, "0")
	h.lockDatabase(t)
	require.NoError(t, startOn(t.Context(), t, h, 0))
	assert.Empty(t, h.notes.String())
}
