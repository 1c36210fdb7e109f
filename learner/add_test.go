package learner_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/stretchr/testify/require"
)

func TestAddThenPromoteMakesVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clustertest.New(a, b, c)
		spec, err := learner.Add(t.Context(), fake, "new", d, member.Config{})
		require.NoError(t, err)
		require.NoError(t, fake.Start(t.Context(), spec))
		_, err = learner.Promote(t.Context(), fake, spec.MemberID, member.Config{})
		require.NoError(t, err)
		require.Len(t, fake.LiveVoters(), 4)
		require.ElementsMatch(t, spec.Peers(), member.Peers(fake.Members()))
	})
}

func TestAddRejectsEmptyNameBeforeAnyRequest(t *testing.T) {
	fake := clustertest.New(a)
	_, err := learner.Add(t.Context(), fake, "", d, member.Config{})
	require.ErrorAs(t, err, new(*member.InputError))
	require.Empty(t, fake.Calls())
}

// The request that checks the URL fails, as it does if client ports have another CA.
func TestAddRefusesClientURLOfMemberAsPeerURL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clustertest.New(a)
		fake.Deny(clustertest.OpAsk, errors.New("x509: certificate signed by unknown authority"))
		_, err := learner.Add(t.Context(), fake, "new", fake.Members()[0].ClientURLs[0], member.Config{})
		require.ErrorIs(t, err, member.ErrURLInUse)
		require.Len(t, fake.Members(), 1)
	})
}

// countingContext counts the contexts that are derived from it and have yet to be cancelled. Package context
// registers each of them through AfterFunc.
type countingContext struct {
	context.Context
	done        chan struct{}
	total, open atomic.Int64
}

func (c *countingContext) Done() <-chan struct{} { return c.done }

func (c *countingContext) AfterFunc(func()) (stop func() bool) {
	c.total.Add(1)
	c.open.Add(1)
	return sync.OnceValue(func() bool { c.open.Add(-1); return true })
}

// A controller passes one context to all its calls, so each remaining registration would leak memory.
func TestAddLeavesNothingOnTheCallersContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clustertest.New(a, b, c)
		ctx := &countingContext{Context: context.Background(), done: make(chan struct{})}
		for range 3 { // only the first call adds the member
			_, err := learner.Add(ctx, fake, "new", d, member.Config{})
			require.NoError(t, err)
			synctest.Wait()
			require.Zero(t, ctx.open.Load(), "registrations after Add has returned")
		}
		require.NotZero(t, ctx.total.Load(), "the context must count the registrations of Add")
	})
}
