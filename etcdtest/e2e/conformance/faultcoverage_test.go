package conformance_test

import (
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
)

// simulatedFault is a real-world fault that the fake cluster can simulate.
type simulatedFault struct {
	what          string
	controls      string   // the clustertest methods and Fault fields that cause the fault
	realTests     []string // the cases and tests that show the fault on real servers
	otherEvidence string   // for a fault that a test cannot trigger on real servers
}

var simulatedFaults = []simulatedFault{
	{"servers exit, one by one or together, and restart with their data", "Kill Restart",
		[]string{"etcd promotes a killed learner and loses the quorum", "only local reads succeed without a quorum", "TestJoinRestartsAllHostsAfterPowerCut"}, ""},
	{"a paused process", "Pause Resume", []string{"paused learner is promoted only after it catches up", "paused voter blocks adds only on releases with a read timeout"}, ""},
	{"a partitioned member", "CutPeer HealPeer", []string{"partitioned learner reports a leader but fails reads"}, ""},
	{"a member with blocked incoming peer connections", "OneWay", []string{"member with blocked incoming connections still votes", "TestJoinNeverReportsBlockedLeaderDialsAsWorking"}, ""},
	{"a member that is unreachable only for the caller", "Hide", []string{"TestJoinReportsPeerPortBlockedOnlyFromThisHost"}, ""},
	{"a client port that hangs after a snapshot", "Silent SnapshotJoin", []string{"learner can be promoted after a snapshot", "TestSnapshotJoinWithSkipPeerSucceedsOnIdleCluster"}, ""},
	{"an interrupted snapshot transfer", "BreakSnapshots", []string{"TestJoinHintsAtFullDiskIfSnapshotsFail", "TestFrozenSnapshotReturnsStallErrorWithProgress"}, ""},
	{"a disk that is lost", "Wipe", []string{"TestWipedLearnerPanicsOnRestart"}, ""},
	{"unreadable data, or data of another member", "Damage SetData", []string{"TestJoinRefusesRemovedForeignAndDamagedData"}, ""},
	{"a member that lags", "Lag Put", []string{"promoting a lagging voter returns learner not ready"}, ""},
	{"a member that has received the log but not applied it", "LagApply ApplyRate", []string{"TestJoinWithMillionKeysDoesNotStallWrites"}, ""},
	{"high latency and low bandwidth", "Slow ReceiveRate", []string{"TestErrTooSlowSuggestsValueForReadWithin", "TestThrottleDelaysLearnerCatchUp"}, ""},
	{"differences between releases", "SetVersion", []string{"TestRealEtcdPassesConformanceCases", "TestJoinAcceptsOnlySameOrNextMinorVersionOfCluster"}, ""},
	{"a learner of 3.6 that crashes the servers of 3.4", "", []string{"TestLearnerOfEtcd36CrashesEtcd34OnlyIfUndeclaredAndErrorNamesWayOut"}, ""},
	{"a leader change", "SetLeader", []string{"follower forwards membership changes"}, ""},
	{"a higher learner limit", "SetLearnerLimit", []string{"add respects max-learners"}, ""},
	{"servers with --strict-reconfig-check=false", "SetStrict", []string{"add succeeds immediately after a promotion"}, ""},
	{"unexpected names and client URLs", "SetName SetClientURLs", []string{"TestReinstalledHostWithNewNameJoinsAfterOldMemberIsRemoved", "TestJoinWorksIfAllMembersAdvertiseLoopbackClientURL"}, ""},
	{"membership changes by another client", "AddRaw Promoted Updated Removed", []string{"TestJoinAcceptsManualPromotionOrUpdateButFailsAfterManualRemoval"}, ""},
	{"a member that is listed as a voter but is a learner in raft (etcd #21694)", "", []string{"updating a learner lists it as a voter on affected releases", "TestJoinDetectsRoleMismatchAfterLearnerUpdate"}, ""},
	{"member lists that differ permanently", "DivergeList", []string{"TestJoinRefusesVotersWithDifferentMemberLists"}, ""},
	{"a ghost member", "AddGhost", []string{"removing a ghost member panics only on affected releases", "TestJoinRefusesEtcd37BecauseGhostMemberWouldCountAsVoter"}, ""},
	{"a server with the v2 API", "EnableV2", []string{"ServesV2 detects the v2 API"}, ""},
	{"alarms", "SetAlarm", []string{"TestAlarmsAreRaisedAndCleared"}, ""},
	{"a quota that is less than the data", "SetQuota SetDatabase", []string{"TestJoinWithTooSmallQuotaFailsAndLeavesClusterWritable"}, ""},
	{"a downgrade that is under way", "Downgrading", []string{"TestJoinIsRefusedDuringDowngrade"}, ""},
	{"a cluster that has no version yet", "Undecided", []string{"TestJoinRestartsServerUntilClusterVersionIsDecided"}, ""},
	{"a start that fails, and a hook that starts nothing", "Supervised Idle", []string{"TestJoinReportsCauseOfFailedStartAndRemovesLearner"}, ""},
	{"a peer port that rejects the client's TLS settings", "NoPeerRead", []string{"TestJoinReturnsErrTLSIfPeerPortRejectsHandshake"}, ""},
	{"requests rejected for missing permissions", "Deny", []string{"TestJoinWithAuthRequiresRootRole", "TestBarrierWithAuthNeedsUserButNoRole"}, ""},
	{"another member at a URL", "Route", []string{"response from the wrong member is detected", "TestJoinCanResumeAfterEndpointMovesToAnotherMember"}, ""},
	{"a web server at a URL, with 200, 403, 404, 410 and more", "Serve", []string{"TestAddIsRefusedIfPeerURLIsInUse", "TestEtcdExitsIfListedPeerURLReturns403"}, ""},
	{"another cluster at a URL", "Stranger", []string{"TestJoinLeavesOtherClusterUnchangedIfEndpointMoves", "TestJoinFailsIfAnotherClusterRunsAtUnstartedMemberURL"}, ""},
	{"two histories of one cluster", "Reset", []string{"TestOperationsRefuseClusterSplitByForceNewCluster"}, ""},
	{"hosts with new or exchanged addresses", "SwapData", []string{"TestUpdateAddressRecoversHostsThatExchangedAddresses", "TestJoinRestartsMembersWithNewAddressOrName"}, ""},
	{"a cluster founded again or restored with its old IDs", "FoundAgain", []string{"TestRejoinRefusesDataNewerThanClusterUnlessArchiveNewerDataIsSet"}, ""},
	{"endpoints that cannot serve the member list", "OwnEndpoints", []string{"TestLearnerEndpointIsSkippedAndReported"}, ""},
	{"a call that does not arrive", "Before Hang", []string{"requests to an unreachable member fail", "TestPlanWaitsForDeadAndHungEndpointsInParallel"}, ""},
	{"a request that is executed, but its response is lost", "After HangAfter", []string{"TestJoinSucceedsAfterLostResponse", "TestRemoveSucceedsAfterLostResponse"}, ""},
	{"a cancelled change that is applied much later or never", "Late DropUncommitted", []string{"timed-out add may be applied later", "TestCancelledAddBehindBacklogIsUndoneOrReported"}, ""},
	{"a connection that is lost during a membership change", "Reconnect", []string{"TestCancelledAddReturnsErrUndecidedUnlessItsConnectionRecovers"}, ""},
	{"a change that is sent twice", "Duplicate", []string{"add rejects a used peer URL and a second learner"},
		"etcd's client resends a request if the connection closes; the case shows the result of the second request"},
	{"a stale member list", "Stale", nil,
		"etcd #20418: a stale linearizable read after a leader change; #14174: a joiner read the list from a lagging voter"},
	{"a clock that jumps", "", nil,
		"a test cannot set the clock of one process; TestForwardClockJumpAddsAtMostTenthOfEvictAfterToLearnerAge shifts the times saved between steps instead"},
}

// faultControls lists the clustertest methods that only manage faults, and so need no evidence.
const faultControls = "Fault FaultNext FaultAll ClearFaults ResetCalls At OnCall OnDone"

// Each fault of the fake cluster needs a test on real servers or other stated evidence.
func TestEverySimulatedFaultHasEvidenceFromRealServers(t *testing.T) {
	known, listed := realTestNames(t), map[string]bool{}
	for control := range strings.FieldsSeq(faultControls) {
		listed[control] = true
	}
	for _, n := range simulatedFaults {
		assert.True(t, len(n.realTests) > 0 || n.otherEvidence != "", "%s: the fault needs a test on real servers or other evidence", n.what)
		for _, name := range n.realTests {
			assert.True(t, known[name], "%s: no test or conformance case is named %q", n.what, name)
		}
		for control := range strings.FieldsSeq(n.controls) {
			listed[control] = true
		}
	}
	assert.Equal(t, controls(), listed)
}

// controls returns the names of the clustertest methods and Fault fields that cause faults. Every method
// without a result is included.
func controls() map[string]bool {
	all := map[string]bool{"AddRaw": true, "AddGhost": true}
	for _, typ := range []reflect.Type{reflect.TypeFor[*clustertest.Cluster](), reflect.TypeFor[*clustertest.Host]()} {
		for m := range typ.Methods() {
			if m.Type.NumOut() == 0 {
				all[m.Name] = true
			}
		}
	}
	fault := reflect.TypeFor[clustertest.Fault]()
	for field := range fault.Fields() {
		all[field.Name] = true
	}
	return all
}

// realTestNames returns the names of all conformance cases and all tests on real servers.
func realTestNames(t *testing.T) map[string]bool {
	t.Helper()
	all := map[string]bool{}
	for _, c := range caseGroups {
		for _, tc := range c.cases {
			all[tc.name] = true
		}
	}
	declared := regexp.MustCompile(`(?m)^func (Test\w+)\(`)
	for _, glob := range []string{"../*/*_test.go", "../../*_test.go"} {
		files, err := filepath.Glob(glob)
		require.NoError(t, err)
		require.NotEmpty(t, files)
		for _, file := range files {
			text, err := os.ReadFile(file)
			require.NoError(t, err)
			for _, m := range declared.FindAllSubmatch(text, -1) {
				all[string(m[1])] = true
			}
		}
	}
	return all
}
