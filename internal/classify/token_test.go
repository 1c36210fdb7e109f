package classify

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestOutdatedJWTIsRecognisedByTextOfOldReleases(t *testing.T) {
	err := status.Error(codes.Unknown, "auth: revision in header is old")
	assert.True(t, TokenRejected(err))
	assert.ErrorIs(t, Normalise(t.Context(), err), rpctypes.ErrAuthOldRevision)
}
