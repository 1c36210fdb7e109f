package kit

import (
	"flag"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// Go's default is the number of cores.
func TestExplicitParallelIsKeptEvenIfItEqualsNumberOfCores(t *testing.T) {
	for args, want := range map[string]int{"": 8, "-test.parallel 2": 2, "-test.parallel 3": 3} {
		flags := flag.NewFlagSet("test", flag.ContinueOnError)
		got := flags.Int("test.parallel", 2, "")
		require.NoError(t, flags.Parse(strings.Fields(args)))
		setDefault(flags, "test.parallel", parallel)
		assert.Equal(t, want, *got, args)
	}
}
