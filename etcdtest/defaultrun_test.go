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
