package etcdtest_test

import (
	"flag"
	"runtime/debug"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/etcdjoin/etcdjoin/etcdtest"
	_ "github.com/etcdjoin/etcdjoin/etcdtest/embedded" // runs the default servers in this process
)

func TestMain(m *testing.M) {
	flag.Parse()
	if f := flag.Lookup("test.parallel"); f.Value.String() == f.DefValue {
		_ = f.Value.Set("12") // they wait for servers far more than they compute
	}
	debug.SetGCPercent(400) // the heaps are small, and to collect them took a sixth of the time
	goleak.VerifyTestMain(patient{m, etcdtest.Prepare(everyRun[1:]...)})
}

// patient gives what is left behind time to go: a connection whose other end has just
// gone takes a moment to notice.
type patient struct {
	*testing.M
	stop func()
}

func (p patient) Run() int {
	code := p.M.Run()
	p.stop()
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline) && goleak.Find() != nil; {
	}
	return code
}
