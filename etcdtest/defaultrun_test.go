package etcdtest

import (
	"os"
	"testing"
)

// IsDefaultRun reports whether the slow tests and the older releases are switched off.
func IsDefaultRun() bool { return os.Getenv("ETCDJOIN_ALL_VERSIONS") != "1" }

// SkipInDefaultRun skips a slow test.
func SkipInDefaultRun(t *testing.T) {
	t.Helper()
	if IsDefaultRun() {
		t.Skip("set ETCDJOIN_ALL_VERSIONS=1 to run this test")
	}
}

// SkipLongTest is like SkipInDefaultRun, but ETCDJOIN_QUARTER enables the test too, so the first half of CI runs it.
// It replaces slow.SkipTable, because this module must not require the library.
func SkipLongTest(t *testing.T) {
	t.Helper()
	if os.Getenv("ETCDJOIN_QUARTER") == "" {
		SkipInDefaultRun(t)
	}
}
