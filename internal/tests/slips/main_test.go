package slips_test

import (
	"runtime/debug"
	"testing"

	"go.uber.org/goleak"

	"github.com/etcdjoin/etcdjoin/internal/tests/slow"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // with the default, garbage collection takes half of the run time
	slow.SkipTables()
	goleak.VerifyTestMain(m)
}
