package classify

import (
	"errors"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// TokenRejected reports whether a server refused a request because its token is missing or outdated.
func TokenRejected(err error) bool {
	return TokenOutdated(err) || errors.Is(rpctypes.Error(err), rpctypes.ErrUserEmpty)
}

// TokenOutdated reports whether a request's token has expired, or predates a change of users or roles.
// etcd also returns the second error for a user that is named by its client certificate.
func TokenOutdated(err error) bool {
	err = rpctypes.Error(err)
	return errors.Is(err, rpctypes.ErrInvalidAuthToken) || errors.Is(err, rpctypes.ErrAuthOldRevision)
}
