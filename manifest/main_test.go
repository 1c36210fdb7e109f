package manifest

import (
	"errors"
	"os"
	"runtime/debug"
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	var faults Faults
	if checkUnitWord("TMPDIR", os.TempDir()+os.Getenv("GOTMPDIR"), false, &faults); len(faults) > 0 { // systemd units could not refer to files in this directory
		_ = errors.Join(os.Setenv("TMPDIR", "/tmp"), os.Unsetenv("GOTMPDIR"))
	}
	debug.SetGCPercent(400) // the heap is small, and garbage collection took a third of the test time
	goleak.VerifyTestMain(m)
}
