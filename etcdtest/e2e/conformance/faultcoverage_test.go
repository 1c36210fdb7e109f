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
	what     string
	controls string   // the clustertest methods and Fault fields that cause it
	shown    []string // the cases and tests that show it on real servers
	seen     string   // other evidence, if a test cannot trigger it on real servers
}

var simulatedFaults = []simulatedFault{
	{"servers that end, one by one or all at once, and come back with their data", "Kill Restart",
		[]string{"a killed learner gets its vote", "no quorum", "TestJoinRestartsAllHostsAfterPowerCut"}, ""},
	{"a process that stands still", "Pause Resume", []string{"a paused learner gets its vote once it has caught up"}, ""},
	{"a member that is cut off", "CutPeer HealPeer", []string{"a learner that is cut off"}, ""},
	{"one that dials the others, and that nobody can dial", "OneWay", []string{"a member that nobody can dial", "TestJoinNeverReportsBlockedLeaderDialsAsWorking"}, ""},
	{"one that the others reach, and the caller does not", "Hide", []string{"TestJoinReportsPeerPortBlockedOnlyFromThisHost"}, ""},
	{"a client port that is silent behind a snapshot", "Silent SnapshotJoin", []string{"a learner that receives a snapshot", "TestSnapshotJoinWithSkipPeerSucceedsOnIdleCluster"}, ""},
	{"a snapshot that breaks off", "BreakSnapshots", []string{"TestJoinHintsAtFullDiskIfSnapshotsFail", "TestFrozenSnapshotReturnsStallErrorWithProgress"}, ""},
	{"a disk that is lost", "Wipe", []string{"TestWipedLearnerPanicsOnRestart"}, ""},
	{"data that cannot be read, or is another's", "Damage SetData", []string{"TestJoinRefusesRemovedForeignAndDamagedData"}, ""},
	{"a member that lags", "Lag Put", []string{"a voter that lags"}, ""},
	{"one that has received all, and not applied it", "LagApply ApplyRate", []string{"TestJoinWithMillionKeysDoesNotStallWrites"}, ""},
	{"a long way, and a narrow one", "Slow ReceiveRate", []string{"TestErrTooSlowNamesRequiredReadWithin", "TestThrottleDelaysLearnerCatchUp"}, ""},
	{"each release in its own way", "SetVersion", []string{"TestRealEtcdPassesConformanceCases"}, ""},
	{"leadership that moves", "SetLeader", []string{"through a follower"}, ""},
	{"room for more learners", "SetLearnerLimit", []string{"as many learners as are allowed"}, ""},
	{"servers that do not ask whether a change can be borne", "SetStrict", []string{"without the strict check"}, ""},
	{"names and client URLs that are not what one thinks", "SetName SetClientURLs", []string{"TestReinstalledHostWithNewNameJoinsAfterOldEntryIsRemoved", "TestJoinWorksIfAllMembersAdvertiseLoopbackClientURL"}, ""},
	{"somebody else who changes the membership", "AddRaw Promoted Updated Removed", []string{"TestJoinHandlesOperatorChangesToItsLearner"}, ""},
	{"a list that says voter where raft has a learner, for ever (etcd #21694)", "", []string{"updating", "TestJoinDetectsRoleMismatchAfterLearnerUpdate"}, ""},
	{"lists that part for good", "DivergeList", []string{"TestJoinRefusesVotersWithDifferentMemberLists"}, ""},
	{"a ghost member", "AddGhost", []string{"removing a ghost", "TestGhostRefusesUpgradeBecauseItVotesOnEtcd37"}, ""},
	{"a server with the v2 API", "EnableV2", []string{"detecting the v2 API"}, ""},
	{"alarms", "SetAlarm", []string{"TestAlarmsAreRaisedAndCleared"}, ""},
	{"a quota that is less than the data", "SetQuota SetDatabase", []string{"TestJoinWithTooSmallQuotaFailsAndLeavesClusterWritable"}, ""},
	{"a downgrade that is under way", "Downgrading", []string{"TestJoinIsRefusedDuringDowngrade"}, ""},
	{"a cluster that has no version yet", "Undecided", []string{"TestJoinRestartsServerUntilClusterVersionIsDecided"}, ""},
	{"a start that fails, and a hook that starts nothing", "Supervised Idle", []string{"TestJoinReportsCauseOfFailedStartAndRemovesEntry"}, ""},
	{"a peer port that is not for us", "NoPeerRead", []string{"TestJoinReturnsErrTLSIfPeerPortRejectsHandshake"}, ""},
	{"calls that are refused for who makes them", "Deny", []string{"TestJoinWithAuthRequiresRootRole", "TestBarrierWithAuthNeedsUserButNoRole"}, ""},
	{"another member at a URL", "Route", []string{"another member answers", "TestJoinCanResumeAfterEndpointMovesToAnotherMember"}, ""},
	{"a web server at a URL, with 200, 403, 404, 410 and more", "Serve", []string{"TestAddIsRefusedIfPeerURLIsInUse", "TestEtcdExitsIfListedPeerURLReturns403"}, ""},
	{"another cluster at a URL", "Stranger", []string{"TestJoinLeavesOtherClusterUnchangedIfEndpointMoves", "TestJoinFailsIfAnotherClusterRunsAtUnstartedMemberURL"}, ""},
	{"two histories of one cluster", "Reset", []string{"TestOperationsRefuseClusterSplitByForceNewCluster"}, ""},
	{"hosts with new or exchanged addresses", "SwapData", []string{"TestHostsWithExchangedAddressesRecover", "TestHostsStartWithNewAddressOrName"}, ""},
	{"a cluster founded again or restored with its old IDs", "FoundAgain", []string{"TestRejoinKeepsDataNewerThanCluster"}, ""},
	{"endpoints of which some have no say", "OwnEndpoints", []string{"TestLearnerEndpointIsSkippedAndReported"}, ""},
	{"a call that does not arrive", "Before Hang", []string{"where nobody is to be asked", "TestPlanWaitsForDeadAndHungEndpointsInParallel"}, ""},
	{"a call that is done, and its answer is lost", "After HangAfter", []string{"TestJoinSucceedsAfterLostResponse", "TestRemoveSucceedsAfterLostResponse"}, ""},
	{"a change that is done long after it was given up, or never", "Late DropUncommitted", []string{"a change while the quorum sleeps", "TestCancelledAddBehindBacklogIsUndoneOrReported"}, ""},
	{"a connection that is lost, with a change on it", "Reconnect", []string{"TestCancelledAddIsUndecidedUnlessItsConnectionRecovers"}, ""},
	{"a change that is sent twice", "Duplicate", []string{"adding a learner again"},
		"etcd's client repeats a call on a closed connection by itself; what the second one comes to is shown"},
	{"a list from before the last change, from any reader", "Stale", nil,
		"etcd #20418: a linearizable read behind a leader that has just changed; #14174: a joiner that asked a voter who was behind"},
	{"a clock that jumps", "", nil,
		"no process has a clock of its own that a test may set: TestForwardClockJumpAgesLearnerByAtMostOneTenth lets the moments jump that are kept from one step to the next"},
}

// faultControls lists the controls that only attach faults to calls.
const faultControls = "Fault FaultNext FaultAll ClearFaults ResetCalls At OnCall OnDone"

// Each fault of the fake cluster needs a test on real servers or other stated evidence.
func TestEverySimulatedFaultHasEvidenceFromRealServers(t *testing.T) {
	known, listed := played(t), map[string]bool{}
	for _, control := range strings.Fields(faultControls) {
		listed[control] = true
	}
	for _, n := range simulatedFaults {
		assert.True(t, len(n.shown) > 0 || n.seen != "", "%s: on what does it rest?", n.what)
		for _, by := range n.shown {
			assert.True(t, known[by], "%s: there is no %q", n.what, by)
		}
		for _, control := range strings.Fields(n.controls) {
			listed[control] = true
		}
	}
	assert.Equal(t, controls(), listed)
}

// controls returns the names of the fake's fault controls. Every method without a result counts as
// one.
func controls() map[string]bool {
	all := map[string]bool{"AddRaw": true, "AddGhost": true}
	for _, of := range []reflect.Type{reflect.TypeFor[*clustertest.Cluster](), reflect.TypeFor[*clustertest.Host]()} {
		for i := range of.NumMethod() {
			if m := of.Method(i); m.Type.NumOut() == 0 {
				all[m.Name] = true
			}
		}
	}
	fault := reflect.TypeFor[clustertest.Fault]()
	for i := range fault.NumField() {
		all[fault.Field(i).Name] = true
	}
	return all
}

// played returns the names of all conformance cases and all tests on real servers.
func played(t *testing.T) map[string]bool {
	t.Helper()
	all := map[string]bool{}
	for _, c := range chapters {
		for _, one := range c.cases {
			all[one.name] = true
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
