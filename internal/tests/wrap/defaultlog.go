package wrap

import (
	"log"
	"log/slog"
	"strings"
	"testing"
)

// DefaultLog collects what [slog.Default] receives until the test ends. The test must not be parallel.
func DefaultLog(tb testing.TB) *strings.Builder {
	tb.Helper()
	records, logger, writer, flags := new(strings.Builder), slog.Default(), log.Writer(), log.Flags()
	slog.SetDefault(slog.New(slog.NewTextHandler(records, nil)))
	tb.Cleanup(func() {
		slog.SetDefault(logger)
		log.SetOutput(writer) // SetDefault has redirected package log too
		log.SetFlags(flags)
	})
	return records
}
