package decide_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// The member may have recovered since the leader's metrics were last read, and a firewall closes a port too.
func TestUnresponsiveVoterIsRemovedOnlyIfLastObservationSucceeded(t *testing.T) {
	for name, tc := range map[string]struct{ metricsErr, peerPort string }{
		"metrics were read":   {},
		"metrics have failed": {metricsErr: "timeout"},
		"peer port is closed": {"only gRPC", "closed"},
		"peer port hangs":     {"only gRPC", "unclear"},
	} {
		old := seen(3, named(joinerName), provenDead)
		old.Silence.MetricsError, old.Silence.PeerPort = tc.metricsErr, tc.peerPort
		c := decide.Case{Snapshot: snapshot(append(voters(2), old)...),
			Goal: decide.Goal{Name: joinerName, PeerURLs: []string{joinerURL}, Policy: withDefaults(decide.Policy{SameName: decide.ReplaceIfDead})}}
		assert.Equal(t, tc.metricsErr == "", joining(c, decide.Learning{}).Do == decide.DoRemove, name)
	}
}

func TestRemovalIsConfirmedOnlyByListWithSameVotersAndCluster(t *testing.T) {
	for name, tc := range map[string]struct {
		cluster cluster.ID
		members []cluster.Seen
		want    want
	}{
		"a new learner":    {clusterID, append(voters(3), seen(4, aLearner)), remove},
		"a replaced voter": {clusterID, []cluster.Seen{seen(1), seen(3), seen(4)}, waitsFor(reason.ErrQuorumAtRisk)},
		"another cluster":  {0xbad, voters(3), waitsFor(reason.ErrQuorumAtRisk)},
	} {
		c, list := decide.Case{Snapshot: snapshot(voters(3)...)}, cluster.List{ClusterID: tc.cluster}
		for _, m := range tc.members {
			list.Members = append(list.Members, m.Member)
		}
		assert.NoError(t, tc.want.differs(decide.ConfirmRemoval(c, removing(c, 3), decide.Remaining{List: list})), name)
	}
}

// The voter was added a minute ago, and its server may still be starting.
func TestUnstartedVoterIsRemovedEarlyOnlyIfItsOwnHostLacksItsData(t *testing.T) {
	for name, tc := range map[string]struct {
		urls    []string
		data    cluster.DataKind
		removes bool
	}{
		"empty directory": {[]string{joinerURL}, cluster.DataEmpty, true},
		"unknown data":    {[]string{joinerURL}, cluster.DataUnknown, false},
		"other peer URLs": {[]string{joinerURL, "http://10.0.1.9:2380"}, cluster.DataEmpty, false},
	} {
		c := decide.Case{Snapshot: snapshot(append(voters(3), *joiner(unstartedAndDead, listedFor(time.Minute), at(tc.urls...)))...),
			Goal: decide.Goal{Name: joinerName, PeerURLs: []string{joinerURL}, Policy: withDefaults(decide.Policy{Rejoin: true})}}
		c.Data.Kind = tc.data
		act := joining(c, decide.Learning{})
		assert.Equal(t, tc.removes, act.Do == decide.DoRemove, "%s: %s", name, act.Text)
	}
}

func TestUnconfirmedRemoveIsProvenBeforeNextChange(t *testing.T) {
	c := joinCaseWith(*joiner(aLearner, neverRan))
	c.Remove, c.Old = decide.RemoveRequest{ID: 77, Outcome: decide.Pending}, joinerID
	c.Cleanup = decide.Cleanup{Cause: decide.JoinFailed, Member: joinerID}
	for _, act := range []decide.Act{decide.Joining(c), decide.Replacing(c), decide.Undoing(c)} {
		assert.Equal(t, decide.DoProve, act.Do, act.Rules)
		assert.EqualValues(t, 77, act.Absent)
	}
}

// The voters report their status at different moments of an election.
func TestRefusedRemovalAdvisesRepetitionFirstOnlyIfRunningVoterLacksLeader(t *testing.T) {
	follows := func(leader cluster.ID) change { return func(m *cluster.Seen) { m.Status.Leader = leader } }
	for name, tc := range map[string]struct {
		second, third change
		hint          string
	}{
		"one voter has no leader":     {follows(0), follows(1), "^wait a few seconds and repeat the call.*make the missing voters reachable"},
		"two voters have another one": {follows(2), follows(2), "^wait a few seconds and repeat the call.*let this host reach"},
		"one voter is unreachable":    {unreachable, follows(1), "^make the missing voters reachable"},
	} {
		act := removing(decide.Case{Snapshot: snapshot(seen(1), seen(2, tc.second), seen(3, tc.third))}, 3)
		assert.NoError(t, refuses(reason.ErrQuorumAtRisk).differs(act), name)
		assert.Regexp(t, tc.hint, reason.Hint(act.Why), name)
	}
}
