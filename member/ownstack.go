package member

import (
	"iter"
	"runtime"
	"runtime/debug"
)

// onOwnStack runs f in a coroutine and then frees its stack. A panic or runtime.Goexit
// still reaches the caller, and f uses the caller's locked thread.
func onOwnStack(f func()) {
	next, stop := iter.Pull(func(func(struct{}) bool) {
		defer keepTrace()
		f()
	})
	defer stop()
	next()
}

// keepTrace adds the coroutine's stack to a panic of the runtime, because the caller's trace lacks
// it. Other values are left unchanged, because the caller may compare them.
func keepTrace() {
	switch v := recover().(type) {
	case nil:
	case runtime.Error:
		panic(tracedError{v, string(debug.Stack())})
	default:
		panic(v)
	}
}

// tracedError is a runtime.Error with the stack on which it occurred.
type tracedError struct {
	cause runtime.Error
	stack string
}

func (e tracedError) Error() string { return e.cause.Error() + "\n\n" + e.stack }
func (e tracedError) Unwrap() error { return e.cause }
func (e tracedError) RuntimeError() {}
