package etcdtest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// failing is a testing.TB that claims to have failed and records its log.
type failing struct {
	testing.TB
	logged []string
}

func (f *failing) Failed() bool { return true }
func (f *failing) Logf(format string, a ...any) {
	f.logged = append(f.logged, fmt.Sprintf(format, a...))
}

func TestAFailedTestShowsTheLogs(t *testing.T) {
	t.Parallel()
	for _, version := range []string{"", "3.7.5"} {
		f := &failing{}
		t.Run("etcd "+version, func(t *testing.T) {
			f.TB = t
			Start(f, 1, WithVersion(version))
		})
		require.Len(t, f.logged, 1)
		assert.Contains(t, f.logged[0], "voter-1")
		assert.Contains(t, f.logged[0], "ready to serve client requests")
		assert.LessOrEqual(t, strings.Count(f.logged[0], "\n"), shownLines+1)
	}
}

func TestFailedTestShowsLogOfFailedServerOrElseOfLastStarted(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		do      func(*Cluster, *Server)
		shows   string
		omitted string // the servers with omitted logs
	}{
		"server that exited with an error": {func(c *Cluster, s *Server) {
			require.NoError(c.tb, s.StartArgs(c.InitialCluster(s), "--no-such-flag"))
			<-s.Exited()
			killed := c.NewServer("killed")
			c.AddLearner(killed) // a server that is missing from the member list would exit with an error
			require.NoError(c.tb, killed.Start(c.InitialCluster(killed)))
			killed.Kill() // started last, but killed by the test
		}, "joiner", "voter-1, killed"},
		"only server that was started": {func(*Cluster, *Server) {}, "voter-1", ""},
		"server that was started last": {func(c *Cluster, s *Server) {
			c.AddLearner(s)
			require.NoError(c.tb, s.Start(c.InitialCluster(s)))
			require.NoError(c.tb, s.WaitServing(c.tb.Context()))
		}, "joiner", "voter-1"},
	} {
		f := &failing{}
		t.Run(name, func(t *testing.T) {
			f.TB = t
			c := Start(f, 1, WithVersion("3.7.5"))
			tc.do(c, c.NewServer("joiner"))
		})
		require.NotEmpty(t, f.logged)
		assert.Contains(t, f.logged[0], "lines of "+tc.shows)
		if tc.omitted != "" {
			assert.Equal(t, "etcdtest: not shown: the logs of "+tc.omitted, f.logged[len(f.logged)-1])
		}
		assert.LessOrEqual(t, len(f.logged), 2)
	}
}
