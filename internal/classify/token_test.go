package classify

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/etcdjoin/etcdjoin/internal/reason"
)

func TestOutdatedJWTIsRecognisedByTextOfOldReleases(t *testing.T) {
	err := status.Error(codes.Unknown, "auth: revision in header is old")
	assert.True(t, TokenRejected(err))
	assert.ErrorIs(t, Normalise(t.Context(), err), rpctypes.ErrAuthOldRevision)
}

func TestWrongPasswordIsFatalBesideEndpointThatIsDown(t *testing.T) {
	down := errors.New("connection refused")
	err := Each(down, fmt.Errorf("http://b:2379: %w", rpctypes.ErrAuthFailed))
	assert.Equal(t, Fatal, Of(err))
	assert.Equal(t, reason.ErrDenied, Reason(err))
	assert.Equal(t, Retry, Of(Each(down, rpctypes.ErrInvalidAuthToken)))
}
