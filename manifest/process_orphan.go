package manifest

import (
	"context"
	"time"

	"github.com/etcdjoin/etcdjoin/manifest/internal/process"
)

// startedFrom identifies the processes that were started from one config file.
type startedFrom struct{ mark process.Mark }

func markFor(path string) startedFrom { return startedFrom{process.MarkFor(path)} }

func (m startedFrom) variable() string { return m.mark.Variable() }
func (m startedFrom) processes() []int { return m.mark.Processes() }

func (m startedFrom) stop(ctx context.Context, pid int, grace time.Duration) error {
	return m.mark.Stop(ctx, pid, grace)
}

const exitWithin = process.ExitWithin

func pollUntil(ctx context.Context, limit time.Duration, done func() bool) bool {
	return process.PollUntil(ctx, limit, done)
}
