package hook

import (
	"context"
	"sync"
)

type warningsKey struct{}

type warnings struct {
	mu    sync.Mutex
	texts []string
}

// Warn passes a warning from a ready-made hook to the operation that called it. It does nothing if
// text is empty, or if the program called the hook itself.
func Warn(ctx context.Context, text string) {
	if w, ok := ctx.Value(warningsKey{}).(*warnings); ok && text != "" {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.texts = append(w.texts, text)
	}
}

// WithWarnings returns a context for a hook that may call [Warn]. flush passes the warnings so far
// to emit. They are buffered because hooks run on their own goroutine, and events must stay in order.
func WithWarnings(ctx context.Context, emit func(string)) (_ context.Context, flush func()) {
	w := new(warnings)
	return context.WithValue(ctx, warningsKey{}, w), func() {
		w.mu.Lock()
		texts := w.texts
		w.texts = nil
		w.mu.Unlock()
		for _, text := range texts {
			emit(text)
		}
	}
}
