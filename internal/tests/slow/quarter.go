package slow

import (
	"crypto/sha256"
	"os"
	"strconv"
	"testing"
)

// QuarterVar names the environment variable that selects a quarter of the largest tables: 1, 2, 3 or 4.
// If it is unset or "all", the tables are complete.
const QuarterVar = "ETCDJOIN_QUARTER"

// Quarter returns a function that reports whether this run plays the case with a name. Each name belongs to exactly
// one quarter.
func Quarter(tb testing.TB) (plays func(name string) bool) {
	tb.Helper()
	text := os.Getenv(QuarterVar)
	if text == "" || text == "all" {
		return func(string) bool { return true }
	}
	quarter, err := strconv.ParseUint(text, 10, 32)
	if err != nil || quarter < 1 || quarter > 4 {
		tb.Fatalf("%s is %q, but must be 1, 2, 3, 4 or all", QuarterVar, text)
	}
	tb.Logf("playing one quarter of the cases: %s=%d", QuarterVar, quarter)
	return func(name string) bool { return uint64(sha256.Sum256([]byte(name))[0]%4) == quarter-1 }
}
