package learner_test

import (
	"runtime/debug"
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // with the default, garbage collection takes half of the test time
	goleak.VerifyTestMain(m)
}

const a, b, c, d = "http://a:2380", "http://b:2380", "http://c:2380", "http://d:2380"
