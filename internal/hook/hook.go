// Package hook calls the caller's hooks. It skips them after their context has ended, and limits
// how long they can block.
package hook

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"runtime"
	"strings"
	"time"
)

// grace is how long a hook may take to return after its context has ended.
const grace = 250 * time.Millisecond

// Call calls f unless ctx has ended. If f ignores the end of ctx, Call leaves it running and
// discards its result. A panic or runtime.Goexit (as in a test's FailNow) becomes an error, because
// the caller cannot recover on this goroutine and the operation must still be undone.
func Call[T any](ctx context.Context, f func(context.Context) (T, error)) (T, error) {
	type result struct {
		v   T
		err error
	}
	var none T
	if err := ctx.Err(); err != nil {
		return none, err
	}
	done := make(chan result, 1)
	go func() {
		a := result{none, errors.New("it called runtime.Goexit")}
		defer func() {
			if v := recover(); v != nil {
				a.err = fmt.Errorf("it panicked at %s: %v", panicLocation(), v)
			}
			done <- a
		}()
		a.v, a.err = f(ctx)
		if v := reflect.ValueOf(a.err); v.Kind() == reflect.Pointer && v.IsNil() { // its methods would panic
			a.err = fmt.Errorf("it returned a nil %T instead of a nil error", a.err)
		}
	}()
	select {
	case a := <-done:
		return a.v, a.err
	case <-ctx.Done():
	}
	timer := time.NewTimer(grace)
	defer timer.Stop()
	select {
	case a := <-done:
		return a.v, a.err
	case <-timer.C:
		return none, ctx.Err()
	}
}

// panicLocation returns the file and line of the panic that is being recovered.
func panicLocation() string {
	callers := make([]uintptr, 16)
	frames := runtime.CallersFrames(callers[:runtime.Callers(3, callers)]) // skips the frames of the recovery
	for {
		frame, more := frames.Next()
		if !strings.HasPrefix(frame.Function, "runtime.") || !more {
			return fmt.Sprintf("%s:%d", frame.File, frame.Line)
		}
	}
}

// Do is Call for a hook that returns only an error.
func Do(ctx context.Context, f func(context.Context) error) error {
	_, err := Call(ctx, func(ctx context.Context) (struct{}, error) { return struct{}{}, f(ctx) })
	return err
}
