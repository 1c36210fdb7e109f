package recovery_test

import (
	"context"
	"fmt"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/member"
)

// awaitPlan repeats an unconfirmed rebuild until its output matches pattern.
func (h *host) awaitPlan(pattern string) {
	h.t.Helper()
	wanted := regexp.MustCompile(pattern + "(?s).*needs a confirmation")
	h.retry(func(context.Context) error {
		if out, _ := h.command(h.rebuildArgs()).CombinedOutput(); !wanted.Match(out) {
			return fmt.Errorf("the output lacks %s:\n%s", pattern, out)
		}
		return nil
	})
}

// startWithoutQuorum starts etcd on its data, and returns before it responds.
func (h *host) startWithoutQuorum() {
	data := h.data()
	start := member.StartSpec{Name: h.name, PeerURLs: []string{h.address.PeerURL}, MemberID: data.MemberID, ClusterID: data.ClusterID, Restart: true}
	require.NoError(h.t, h.config(h.spec()).Start(h.t.Context(), start))
}

// Two of four voters survive. After its restart, the newer survivor responds only at its peer port.
func TestRebuildOnLaggingSurvivorNamesNewerOne(t *testing.T) {
	onEachMinorRelease(t, func(t *testing.T, release string) {
		s := newSite(t, release, "", 4)
		newer, lagging := s.hosts[0], s.hosts[3]
		lagging.stop()
		s.write(20, s.hosts[:3]...)
		inParallel(s.hosts[1:3], (*host).stop)
		newer.awaitNoLeader()
		warning := fmt.Sprintf(`%s\) has newer data: revision %d,`, regexp.QuoteMeta(newer.address.PeerURL), newer.localRevision())
		lagging.awaitPlan(warning)
		require.Contains(t, runbook(t), "grep -E 'newer data|cannot compare'", "a script finds both warnings")

		newer.stop()
		lagging.awaitPlan(`cannot compare the data of \w+ ` + newer.data().MemberID.String() + `.* does not respond`)
		newer.startWithoutQuorum()
		lagging.startWithoutQuorum()
		lagging.awaitPlan(warning)
		require.NotContains(t, newer.expect(2, "needs a confirmation", newer.rebuildArgs()), "newer data")
	})
}

// After a power cut, the database can be older than the last raft snapshot.
func TestRebuildOnSurvivorThatCannotStartAdvisesAnotherSurvivorFirst(t *testing.T) {
	t.Parallel()
	s := newSite(t, "3.5.37", "", 2)
	damaged, intact := s.hosts[0], s.hosts[1]
	damaged.settings = map[string]string{"snapshot-count": "10"}
	s.cutPowerWithUnappliedLog(damaged)
	damaged.expect(1, "Next: .*use another survivor.*--snapshot", damaged.rebuildArgs("--yes"))
	intact.expect(0, "is serving", intact.rebuildArgs("--yes"))
	s.requireKeys(intact)
}
