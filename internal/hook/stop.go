package hook

import (
	"context"
	"errors"
)

// ErrReplaced is the cause with which the context of a stop hook is cancelled when another
// member replaces the member that the hook was called for.
var ErrReplaced = errors.New("another member has replaced the member to stop")

// Replaced reports whether ctx was cancelled with [ErrReplaced].
func Replaced(ctx context.Context) bool { return errors.Is(context.Cause(ctx), ErrReplaced) }
