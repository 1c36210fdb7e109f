package connpool

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"go.uber.org/goleak"
	"google.golang.org/grpc"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestCallDialsOnlyIfItsContextHasNotEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dials, refused := 0, errors.New("connection refused")
		pool := New(func(string) (*grpc.ClientConn, error) { dials++; return nil, refused }, nil, time.Second)
		defer pool.Close()
		cancelled, cancel := context.WithCancel(t.Context())
		cancel()

		assert.ErrorIs(t, pool.Call(cancelled, "http://a:2379", nil), context.Canceled)
		synctest.Wait()
		assert.Zero(t, dials)

		assert.ErrorIs(t, pool.Call(t.Context(), "http://a:2379", nil), refused)
		assert.Equal(t, 1, dials)
	})
}
