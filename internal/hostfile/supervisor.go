package hostfile

import (
	"errors"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/errtype"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// ErrNotStarted marks a warning of the Exited hook with evidence that the supervisor has not started the server from
// its current file. Such a warning is valid only until the next call of that hook.
var ErrNotStarted = errors.New("the supervisor has not started the server")

// ErrNotStopped marks an error of the stop hook that has left etcd alone, because another supervisor runs that server.
var ErrNotStopped = errors.New("no server was stopped")

// WithSupervisorHint adds the hint of the Exited hook's warning, which may be nil, to the error of a missing server.
func WithSupervisorHint(err, warning error) error {
	switch hint := reason.OwnHint(warning); {
	case hint == "":
		return err
	case !errors.Is(warning, ErrNotStarted): // the server was started, so the warning names only one possible cause
		return reason.WithGuess(err, hint)
	case errtype.Has[*cluster.ExitError](err):
		return reason.WithHint(err, hint+"; if etcd exits again, "+reason.Hint(err))
	default:
		return reason.WithHint(err, hint)
	}
}
