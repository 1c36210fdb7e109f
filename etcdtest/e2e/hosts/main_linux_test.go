package hosts_test

import (
	"context"
	"flag"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"testing"

	"go.uber.org/goleak"
)

var (
	brief = flag.Bool("brief", false, "print only measured figures and the logs of failed tests")
	trial = flag.Bool("trial", false, "let a trial read commands from standard input")

	// debianRoot is the root file system that .ci/hosts has installed; "" if the tests are disabled.
	debianRoot = os.Getenv("ETCDJOIN_HOSTS")
	// running ends at an interrupt, so that the tests can remove their cgroups.
	running = context.Background()
)

func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) == "installer" {
		os.Exit(installerMain())
	}
	if debianRoot != "" && !inSite() {
		var stop func()
		running, stop = signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGPIPE)
		defer stop()
		removeAbandonedCgroups()
	}
	if inSite() { // runs no code of the library, and its connections lead to hosts that may be off
		os.Exit(m.Run())
	}
	goleak.VerifyTestMain(m, goleak.IgnoreCurrent())
}
