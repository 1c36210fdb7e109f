package kit

import (
	"flag"
	"fmt"
	"os"
	"runtime/debug"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/etcdjoin/etcdjoin/etcdtest"
	_ "github.com/etcdjoin/etcdjoin/etcdtest/embedded" // runs the default servers in this process
)

// parallel is how many tests of a package run at once: they wait for etcd far more
// than they compute.
const parallel = "16"

// Main is the TestMain of every package here: the servers of a plain run are built
// while the tests that need none run, and no goroutine is left behind.
func Main(m *testing.M) {
	flag.Parse()
	if f := flag.Lookup("test.parallel"); f.Value.String() == f.DefValue {
		_ = f.Value.Set(parallel)
	}
	// The heaps are small, the servers' too, and to collect them took a sixth of the time.
	debug.SetGCPercent(400)
	_ = os.Setenv("GOGC", "400")
	stop := etcdtest.Prepare(EveryRun...)
	code := m.Run()
	stop()
	if code == 0 {
		code = leftBehind()
	}
	os.Exit(code)
}

// forker starts processes, for as long as the tests of that package run.
var forker = goleak.IgnoreAnyFunction("github.com/etcdjoin/etcdjoin/etcdtest/e2e/manifest_test.init.func1.1")

// leftBehind looks until nothing is left, or it is clear that something stays: a
// connection whose other end has just gone takes a moment to notice.
func leftBehind() int {
	var err error
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); {
		if err = goleak.Find(forker); err == nil {
			return 0
		}
	}
	fmt.Fprintln(os.Stderr, "left behind by the tests:", err)
	return 1
}
