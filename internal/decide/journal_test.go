package decide_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
)

func lostOn(conn string) error {
	return fmt.Errorf("request: %w", &cluster.WriteError{Sent: true, Conn: conn, Err: errors.New("lost")})
}

func TestAddStaysPendingUntilResponseRulesItOut(t *testing.T) {
	for name, tc := range map[string]struct {
		results []error
		want    decide.AddRequest
	}{
		"lost":                     {[]error{lostOn("a")}, pending("a")},
		"not sent":                 {[]error{&cluster.WriteError{Err: errors.New("refused")}}, decide.AddRequest{}},
		"error of a custom client": {[]error{errors.New("lost")}, pending("")},
		"lost, then refused":       {[]error{lostOn("a"), rpctypes.ErrUnhealthy}, pending("a")},
		"lost on two connections":  {[]error{lostOn("a"), lostOn("b")}, decide.AddRequest{Outcome: decide.Pending, Overtaken: true}},
		"lost, then accepted":      {[]error{lostOn("a"), nil}, decide.AddRequest{Overtaken: true}},
		"overtaken, then accepted": {[]error{lostOn("a"), lostOn("b"), rpctypes.ErrPeerURLExist, nil}, decide.AddRequest{Overtaken: true}},
		"lost, then exists":        {[]error{lostOn("a"), rpctypes.ErrPeerURLExist}, decide.AddRequest{Outcome: decide.AlreadyExists}},
	} {
		var j decide.Journal
		for _, err := range tc.results {
			j.RecordAdd(joinerID, cluster.Target{}, err)
		}
		assert.Equal(t, tc.want, j.Add, name)
	}
}

func TestAddStaysPendingIfResponseLacksMemberID(t *testing.T) {
	var j decide.Journal
	j.RecordAdd(0, cluster.Target{}, nil)
	assert.Equal(t, pending(""), j.Add)
}

// After a confirmed remove, the operation stops the member's server and archives its data.
func TestRemoveIsConfirmedOnlyIfAcceptedAndListWithQuorumLacksMember(t *testing.T) {
	without := snapshot(voters(3)...)
	leaderless := without
	leaderless.NoQuorum = true
	for name, tc := range map[string]struct {
		response error
		list     cluster.Snapshot
		removed  cluster.ID
	}{
		"accepted, not listed":      {nil, without, joinerID},
		"accepted, still listed":    {nil, snapshot(append(voters(3), *joiner())...), 0},
		"accepted, no quorum":       {nil, leaderless, 0},
		"response lost, not listed": {lostOn("a"), without, 0},
	} {
		j := decide.Journal{Absent: map[cluster.ID]decide.Absence{}}
		j.RecordRemove(joinerID, now, tc.response)
		assert.Equal(t, tc.removed, j.RecordList(tc.list, []string{joinerURL}), name)
	}
}

// A pending add may still create an entry with this host's peer URL, so only barriers can rule that entry out.
func TestConfirmedRemoveDoesNotProveOwnPeerURLAbsent(t *testing.T) {
	j := decide.Journal{Absent: map[cluster.ID]decide.Absence{}}
	j.RecordRemove(4, now, nil)
	for range 2 {
		j.RecordList(snapshot(voters(3)...), []string{joinerURL})
	}
	assert.False(t, j.Absent[decide.AtOwnURLs].Proven())
}

func TestProofThatOwnPeerURLIsAbsentEndsIfItIsListed(t *testing.T) {
	j := decide.Journal{Absent: map[cluster.ID]decide.Absence{decide.AtOwnURLs: barriers(time.Second)}}
	j.RecordList(snapshot(seen(1), *joiner()), []string{joinerURL})
	assert.False(t, j.Absent[decide.AtOwnURLs].Proven())
}

func TestAcceptedPromotionCountsAsSuccessDespiteLaterErrors(t *testing.T) {
	for _, err := range []error{lostOn("a"), rpctypes.ErrMemberNotLearner} {
		assert.True(t, decide.NotPromoted.After(nil).After(err).Succeeded(), err)
		assert.False(t, decide.NotPromoted.After(err).Succeeded(), err)
	}
}

func TestOperationStateIsRestoredUnchangedFromMemoryJSON(t *testing.T) {
	for seed := range uint64(300) {
		g := generator{rand.New(rand.NewPCG(seed, 0))}
		moment := func() time.Time { return pick(g, time.Time{}, now.Add(-time.Millisecond), now.Add(-time.Hour)) }
		want := decide.Journal{
			Entry: decide.Entry{ID: joinerID, Promotion: pick(g, decide.NotPromoted, decide.PromotedEarlier), MismatchSince: moment(),
				Server: decide.Launch{State: pick(g, decide.NotLaunched, decide.Launched), Starts: g.IntN(3), InitialCluster: pick(g, "", "a=b")}},
			Remove: decide.RemoveRequest{ID: pick(g, 0, joinerID), At: moment(), Outcome: pick(g, decide.Pending, decide.Accepted)},
			Slot:   decide.SlotLimit{Learners: g.IntN(3), At: moment()}, Absent: g.absent(), Rejoined: g.oneIn(2),
		}
		raw, err := json.Marshal(want.Memory(now))
		require.NoError(t, err)
		var stored decide.Memory
		require.NoError(t, json.Unmarshal(raw, &stored))
		got := decide.Journal{Absent: map[cluster.ID]decide.Absence{}}
		got.Restore(stored, now)
		require.Equal(t, want, got, "seed %d", seed)
	}
}
