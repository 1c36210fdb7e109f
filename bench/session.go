package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"sync"
	"testing"
)

// A session lets a program use etcdtest outside a test. Its servers stop when it ends.
// It implements only the methods of testing.TB that etcdtest calls.
type session struct {
	testing.TB
	ctx    context.Context
	cancel context.CancelCauseFunc

	mu       sync.Mutex
	errs     []error
	cleanups []func()
}

// runSession runs do in a new session and returns the session's errors.
func runSession(ctx context.Context, do func(*session)) error {
	s := &session{}
	s.ctx, s.cancel = context.WithCancelCause(ctx)
	ended := make(chan struct{})
	go func() { // Fatal exits this goroutine
		defer close(ended)
		defer s.clean()
		do(s)
	}()
	<-ended
	return errors.Join(s.errs...)
}

// clean runs the cleanups in reverse order. Each gets its own goroutine, so that the
// remaining ones still run after a Fatal.
func (s *session) clean() {
	s.cancel(nil)
	for _, f := range slices.Backward(s.cleanups) {
		var wg sync.WaitGroup
		wg.Go(f)
		wg.Wait()
	}
}

func (s *session) Helper()                  {}
func (s *session) Name() string             { return "bench" }
func (s *session) Context() context.Context { return s.ctx }
func (s *session) Logf(string, ...any)      {} // discards the server logs

func (s *session) Cleanup(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cleanups = append(s.cleanups, f)
}

func (s *session) Failed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.errs) > 0
}

func (s *session) Errorf(format string, args ...any) { s.failed(fmt.Errorf(format, args...)) }

func (s *session) Fatalf(format string, args ...any) { s.Fatal(fmt.Errorf(format, args...)) }

// Fatal exits the calling goroutine and cancels the session's context.
func (s *session) Fatal(args ...any) {
	err := errors.New(fmt.Sprint(args...))
	s.failed(err)
	s.cancel(err)
	runtime.Goexit()
}

func (s *session) failed(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.errs = append(s.errs, err)
}

// must ends the session if err is not nil.
func (s *session) must(err error) {
	if err != nil {
		s.Fatal(err)
	}
}

func (s *session) TempDir() string {
	dir, err := os.MkdirTemp("", "etcdjoin-bench-")
	s.must(err)
	s.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}
