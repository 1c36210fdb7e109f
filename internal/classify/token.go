package classify

import (
	"errors"
	"fmt"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// ErrTokenUnusable reports a token without a password that all responding voters have rejected. It is
// fatal even among the temporary errors of other servers, because these servers were tried too.
var ErrTokenUnusable = errors.New("every responding voter rejects the token, and the client has no password for a new login")

// TokenSteps names the way out if each token is valid on only some members.
const TokenSteps = `"Members reject each other's tokens" in docs/reference/hazards.md`

// WrongPassword reports whether a server has rejected the user name or password. Like [ErrTokenUnusable], that is
// fatal even among the temporary errors of other servers, because all members have the same users.
func WrongPassword(err error) bool { return errors.Is(err, rpctypes.ErrAuthFailed) }

// CannotLogIn reports whether the client has no way to get a valid token.
func CannotLogIn(err error) bool { return errors.Is(err, ErrTokenUnusable) || WrongPassword(err) }

// TokenRejected reports whether a server refused a request because its token is missing or outdated.
func TokenRejected(err error) bool {
	return TokenOutdated(err) || errors.Is(rpctypes.Error(err), rpctypes.ErrUserEmpty)
}

// TokenOutdated reports whether a request's token has expired, or predates a change of users or roles.
// etcd also returns the second error for a user that is named by its client certificate.
func TokenOutdated(err error) bool {
	err = clientError(err)
	return errors.Is(err, rpctypes.ErrInvalidAuthToken) || errors.Is(err, rpctypes.ErrAuthOldRevision)
}

// oldRevisionText is the text of rpctypes.ErrAuthOldRevision in etcd up to 3.4.18.
const oldRevisionText = "auth: revision in header is old"

// noPasswordText is the text of etcd's auth.ErrNoPasswordUser, which rpctypes lacks.
const noPasswordText = "auth: authentication failed, password was given for no password user"

var errNoPasswordUser = fmt.Errorf("%w (the user was created with --no-password, and needs a client certificate instead)", rpctypes.ErrAuthFailed)

// clientError converts a server's error to its client-side value in rpctypes, if it has one.
func clientError(err error) error {
	if err == nil {
		return nil
	}
	switch text(err) {
	case oldRevisionText:
		return rpctypes.ErrAuthOldRevision
	case noPasswordText:
		return errNoPasswordUser
	}
	return rpctypes.Error(err)
}
