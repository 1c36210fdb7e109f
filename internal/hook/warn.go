package hook

import (
	"context"
	"sync"

	"github.com/etcdjoin/etcdjoin/internal/reason"
)

type warningsKey struct{}

type warnings struct {
	mu  sync.Mutex
	all []error
}

// Warn passes a warning from a ready-made hook to the operation that called it. It does nothing if
// warning is nil, or if the program called the hook itself.
func Warn(ctx context.Context, warning error) {
	if w, ok := ctx.Value(warningsKey{}).(*warnings); ok && warning != nil {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.all = append(w.all, reason.WithAdviceLast(warning))
	}
}

// WithWarnings returns a context for a hook that may call [Warn]. flush passes the warnings so far
// to emit. They are buffered because hooks run on their own goroutine, and events must stay in order.
func WithWarnings(ctx context.Context, emit func(error)) (_ context.Context, flush func()) {
	w := new(warnings)
	return context.WithValue(ctx, warningsKey{}, w), func() {
		w.mu.Lock()
		all := w.all
		w.all = nil
		w.mu.Unlock()
		for _, warning := range all {
			emit(warning)
		}
	}
}
