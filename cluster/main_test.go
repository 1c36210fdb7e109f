package cluster_test

import (
	"flag"
	"os"
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", "8")          // the parallel tests mostly wait for timeouts; the command line overrides this
	_ = os.Setenv("ETCD_CLIENT_DEBUG", "fatal") // these tests cause client warnings on purpose
	goleak.VerifyTestMain(m)
}
