// Package exitcode attaches the command's exit codes to errors.
package exitcode

import (
	"fmt"

	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// The exit codes.
const (
	Done     = 0
	Operator = 1
	Usage    = 2
	Retry    = 75 // EX_TEMPFAIL
)

// Error is an error with its exit code.
type Error struct {
	error
	Code int
}

func (e Error) Unwrap() error { return e.error }

// With attaches code to err.
func With(err error, code int) Error { return Error{err, code} }

// Misuse is like [Usagef], for a problem with its own hint.
func Misuse(problem error, hint string) error { return With(reason.Advise(problem, hint), Usage) }

// Usagef returns an error for a wrong use of the command.
func Usagef(format string, args ...any) error { return With(fmt.Errorf(format, args...), Usage) }
