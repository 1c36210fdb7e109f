package distance_test

import (
	"runtime/debug"
	"testing"

	"go.uber.org/goleak"

	"github.com/etcdjoin/etcdjoin/internal/tests/slow"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // the heap is small, so the default collects very often
	slow.SkipTables()
	goleak.VerifyTestMain(m)
}
