package join_test

import (
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
)

// The strict mode forbids SHA-1, with which the library finds the age of a member's entry.
// The test runs in a new process, because Go reads GODEBUG only at its start.
func TestJoinSucceedsInFIPSMode(t *testing.T) {
	level.Need(t, level.Large)
	t.Parallel()
	if strings.HasPrefix(os.Getenv("GODEBUG"), "fips140=") {
		c := etcdtest.Start(t, 1, etcdtest.WithVersion(kit.NewestRelease), etcdtest.WithEnv("GODEBUG="))
		_, err := kit.JoinLearner(t, kit.Within(t, time.Minute), c, c.NewServer("second"))
		require.NoError(t, err)
		return
	}
	etcdtest.Binary(t, kit.NewestRelease) // the child must not build it in that mode
	for _, mode := range []string{"on", "only"} {
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), "GODEBUG=fips140="+mode, "TMPDIR="+t.TempDir())
		out, err := child.CombinedOutput()
		require.NoError(t, err, "%s: %.1500s", mode, out)
	}
}
