package model

import (
	"context"
	"os"
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// The dimensions of the decision table: the joiner's state in the member list, and its data directory.
var (
	entries    = []string{"no entry", "a learner that never ran", "a voter that never ran", "a learner", "a learner, stopped", "a voter", "a voter, stopped"}
	dataStates = []string{"empty", "its own", "a removed member's", "another member's", "another cluster's", "damaged"}
)

// cell returns the decision table cell for the true current state of the join.
func (a *actor) cell() string {
	entry := entries[0]
	m, listed := a.st.at(a.url)
	if listed {
		entry = "a voter"
		if m.Learner {
			entry = "a learner"
		}
		switch {
		case !m.Started():
			entry += " that never ran"
		case !a.host.Running():
			entry += ", stopped"
		}
	}
	return entry + "; data: " + a.dataState(m.ID)
}

// dataState classifies the actor's data directory relative to the member id.
func (a *actor) dataState(id cluster.ID) string {
	data, _ := a.host.Inspect(context.Background())
	_, listed := a.st.cluster.Member(data.MemberID)
	switch {
	case data.Kind == cluster.DataEmpty:
		return "empty"
	case data.Kind == cluster.DataDamaged:
		return "damaged"
	case data.ClusterID != clustertest.ClusterID:
		return "another cluster's"
	case data.MemberID == id:
		return "its own"
	case listed:
		return "another member's"
	}
	return "a removed member's"
}

// coveredElsewhere lists cases that random schedules rarely reach, with the tests that cover them.
var coveredElsewhere = []struct {
	what       *regexp.Regexp
	file, test string
}{
	{regexp.MustCompile(`^reason: (Unsupported|Skew|Hazard|NoVersion|TLS|Denied|BadURL|Endpoint|Closed|OtherWay|Quota)$`), // these need another kind of server, client or join method
		"internal/tests/scenario/script_words_test.go", "TestEveryErrorReasonOccursInARecordedScenario"},
	{regexp.MustCompile(`^reason: (OtherName|URLTaken|Removed|WrongCluster|RoleDisagrees|NotShown|TooSlow|Stalled)$`), // these need other input, or are rare
		"internal/tests/scenario/script_words_test.go", "TestEveryErrorReasonOccursInARecordedScenario"},
	{regexp.MustCompile(`^reason: Reverted$`), // it needs the files of the ready-made hooks
		"manifest/host_revert_linux_test.go", "TestRestartReturnsToPreviousImageAndSettingsOfPod"},
	{regexp.MustCompile(`^reason: Canceled$`), // a killed process reports nothing
		"internal/tests/scenario/ended_test.go", "TestJoinSendsNoAddAfterContextIsCancelled"},
	{regexp.MustCompile(`^cell: a learner that never ran; data: (another member's|damaged)$`),
		"internal/decide/decide_test.go", "TestJoinChoosesExpectedActionForEachMemberStateAndDataDir"},
	{regexp.MustCompile(`^cell: a (voter that never ran|learner, stopped|voter, stopped); data: (a removed|another|damaged)`),
		"internal/decide/decide_test.go", "TestJoinChoosesExpectedActionForEachMemberStateAndDataDir"},
	{regexp.MustCompile(`^cell: a (learner|voter); data: (empty|a removed|another|damaged)`), // these need a server that runs on another data directory
		"internal/decide/decide_test.go", "TestJoinChoosesExpectedActionForEachMemberStateAndDataDir"},
}

// reachable returns all coverage targets: the cases that the random schedules should reach.
func reachable() (all []string) {
	for _, name := range keys(faults) {
		all = append(all, "fault: "+name)
	}
	for _, name := range append(keys(accidents), forbiddingServer) {
		all = append(all, "accident: "+name)
	}
	for _, v := range verbs {
		all = append(all, "verb: "+v.name)
	}
	for _, name := range keys(starts) {
		all = append(all, "start: "+name)
	}
	for _, row := range reason.All() {
		all = append(all, "reason: "+string(row.Word))
	}
	for _, entry := range entries {
		for _, data := range dataStates {
			if entry != entries[0] || data != "its own" {
				all = append(all, "cell: "+entry+"; data: "+data)
			}
		}
	}
	return all
}

// checkReached prints the count of each coverage target, and fails for those never reached.
func checkReached(t *testing.T, reached map[string]int) {
	t.Helper()
	for _, what := range reachable() {
		by := ""
		for _, e := range coveredElsewhere {
			if e.what.MatchString(what) {
				by = ", see " + e.test
			}
		}
		t.Logf("%7d  %s%s", reached[what], what, by)
		assert.True(t, reached[what] > 0 || by != "", "never reached: %s", what)
	}
}

func TestCoverageExceptionsReferToExistingTests(t *testing.T) {
	for _, e := range coveredElsewhere {
		raw, err := os.ReadFile("../../../" + e.file)
		require.NoError(t, err)
		assert.Contains(t, string(raw), "func "+e.test+"(")
		assert.True(t, slices.ContainsFunc(reachable(), e.what.MatchString), "%s matches no coverage target", e.what)
	}
}
