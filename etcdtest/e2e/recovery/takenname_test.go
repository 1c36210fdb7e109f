package recovery_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/member"
)

// The program's settings were copied from another host. etcd accepts two members with one name.
func TestJoinRenamesStoppedVoterUnlessAnotherMemberHasThatName(t *testing.T) {
	level.Need(t, level.Medium)
	s := newSite(t, kit.NewestRelease, "", 2)
	a, b := s.hosts[0], s.hosts[1]
	joinAs := func(name string) (names []string, warned string) {
		b.stop()
		b.name = name
		require.NoError(t, b.join(func(c *member.Config) {
			c.Observe = func(e member.Event) { warned += e.Text + "\n" }
		}))
		s.write(1, b) // the server has published its name before it serves
		list, err := s.dial(b).MemberList(kit.Within(t, waitTimeout))
		require.NoError(t, err)
		for _, m := range list.Members {
			names = append(names, m.Name)
		}
		return names, warned
	}

	own := b.name
	names, warned := joinAs(a.name)
	require.ElementsMatch(t, []string{a.name, own}, names)
	require.Contains(t, warned, `another member has the name "`+a.name+`"`)

	names, _ = joinAs("unused")
	require.ElementsMatch(t, []string{a.name, "unused"}, names)
}
