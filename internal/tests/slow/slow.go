// Package slow keeps the library's expensive tests out of the default run.
package slow

import (
	"os"
	"testing"
)

// Skip skips the test unless a variable enables the long tests. .ci/run tests each package with one of them.
func Skip(tb testing.TB) {
	tb.Helper()
	if !enabled() {
		tb.Skip("set ETCDJOIN_ALL_VERSIONS=1 or ETCDJOIN_SCHEDULES to run this test")
	}
}

func enabled() bool {
	return os.Getenv("ETCDJOIN_ALL_VERSIONS") == "1" || os.Getenv("ETCDJOIN_SCHEDULES") != ""
}
