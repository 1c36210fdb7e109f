package slow

import (
	"flag"
	"fmt"
	"os"
	"testing"
)

const howToRunTables = "set " + QuarterVar + "=all, or pass -run, to run the long tables"

// SkipTable skips a test with many cases or long waits in a default run. Unlike the tests behind [Skip], it runs in each step of
// .ci/run, because that script always sets [QuarterVar].
func SkipTable(tb testing.TB) {
	tb.Helper()
	if !playsTables() {
		tb.Skip(howToRunTables)
	}
}

// SkipTables is [SkipTable] for all tests of a package. Call it in TestMain.
func SkipTables() {
	flag.Parse()
	if !playsTables() {
		fmt.Println(howToRunTables)
		_ = flag.Set("test.skip", ".")
	}
}

func playsTables() bool {
	selected := flag.Lookup("test.run").Value.String() != ""
	return selected || enabled() || os.Getenv(QuarterVar) != ""
}
