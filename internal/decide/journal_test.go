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
		"lost, then exists":        {[]error{lostOn("a"), rpctypes.ErrPeerURLExist}, decide.AddRequest{Outcome: decide.AlreadyExists}},
	} {
		var j decide.Journal
		for _, err := range tc.results {
			j.RecordAdd(joinerID, cluster.Target{}, err)
		}
		assert.Equal(t, tc.want, j.Add, name)
	}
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
