package join_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

// minors lists the newest available release of each minor version.
var minors = []string{"3.4.13", "3.5.37", "3.6.18", "3.7.5", "3.8.0-alpha.0"}

// The joiner must either become a running voter or be refused before any write. It must never end
// in a crash loop.
func TestJoinAcceptsOnlySameOrNextMinorVersionOfCluster(t *testing.T) {
	t.Parallel()
	for _, cluster := range minors {
		for _, joiner := range minors {
			t.Run(joiner+" into "+cluster, func(t *testing.T) {
				t.Parallel()
				kit.SkipUnlessBuilt(t, cluster, joiner)
				c := etcdtest.Start(t, 1, etcdtest.WithVersion(cluster))
				s := c.NewServer("joiner", etcdtest.WithVersion(joiner))
				runs := func(cfg *member.Config) { cfg.ServerVersion = reportedVersion(t, joiner) }
				before := kit.MemberStrings(t, c.Client())
				_, err := kit.JoinLearner(t, kit.Within(t, 2*time.Minute), c, s, runs)
				if steps := reportedVersion(t, joiner).Minor() - reportedVersion(t, cluster).Minor(); steps < 0 || steps > 1 {
					kit.RequireUnchangedError(t, err, member.ErrSkew)
					assert.Equal(t, before, kit.MemberStrings(t, c.Client()))
					assert.False(t, s.Running())
					return
				}
				require.NoError(t, err)
				select {
				case <-s.Exited():
					t.Error("the new member exited after the join")
				case <-time.After(2 * time.Second):
				}
				voters, learners := kit.CountRoles(t, c)
				assert.Equal(t, []int{2, 0}, []int{voters, learners})
				kit.RequireWritable(t, c)
			})
		}
	}
}

// reportedVersion returns the version that a release reports.
func reportedVersion(t *testing.T, release string) version.Version {
	t.Helper()
	for _, r := range kit.Releases {
		if r.Name == release {
			return r.Version()
		}
	}
	t.Fatalf("no release is named %s", release)
	return version.Version{}
}
