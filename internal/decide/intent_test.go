package decide_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
)

func TestBelieveChecksSavedIntentAgainstMemberList(t *testing.T) {
	add := func(change ...func(*decide.Intent)) decide.Intent {
		n := decide.Intent{Do: decide.DoAddLearner, At: now.Add(-time.Minute), Name: ourName, PeerURLs: []string{ourURL}, ClusterID: clusterID, Before: []cluster.ID{1, 2, 3}}
		for _, f := range change {
			f(&n)
		}
		return n
	}
	known := func(do decide.Do) func(*decide.Intent) {
		return func(n *decide.Intent) { n.Do, n.MemberID, n.Added = do, ourID, true }
	}
	elsewhere := func(m *cluster.Seen) { m.PeerURLs = []string{"http://10.9.9.9:2380"} }
	for name, tc := range map[string]struct {
		note   decide.Intent
		listed []cluster.Seen
		lost   bool // the quorum is lost
		want   decide.Belief
		told   string
	}{
		"nothing is noted":    {listed: []cluster.Seen{*ours(aLearner)}},
		"of another cluster":  {note: add(func(n *decide.Intent) { n.ClusterID = 0xbad }), told: "saved state: it belongs to cluster bad"},
		"the list may be old": {note: add(known(decide.DoStart)), lost: true},
		"its ID is listed":    {note: add(known(decide.DoAddLearner)), listed: []cluster.Seen{*ours(aLearner)}, want: decide.Belief{ID: ourID}},
		"under other URLs":    {note: add(known(decide.DoAddLearner)), listed: []cluster.Seen{*ours(aLearner, elsewhere)}, want: decide.Belief{ID: ourID}},
		"under another name":  {note: add(known(decide.DoAddLearner), func(n *decide.Intent) { n.Name = "renamed" }), listed: []cluster.Seen{*ours(aLearner)}, want: decide.Belief{ID: ourID}},
		"of another host": {note: add(known(decide.DoAddLearner), func(n *decide.Intent) { n.Name, n.PeerURLs = "other", []string{"http://10.9.9.9:2380"} }),
			listed: []cluster.Seen{*ours(aLearner, elsewhere)}, told: "it belongs to another host (other at http://10.9.9.9:2380)"},
		"and it was started":   {note: add(known(decide.DoStart), func(n *decide.Intent) { n.Started = true }), listed: []cluster.Seen{*ours(aLearner)}, want: decide.Belief{ID: ourID, Started: true}},
		"and asked to vote":    {note: add(known(decide.DoPromote)), listed: []cluster.Seen{*ours(aLearner)}, want: decide.Belief{ID: ourID, Promoting: true}},
		"its ID is not listed": {note: add(known(decide.DoStart)), told: "is not in the member list"},
		"another has our URLs": {note: add(func(n *decide.Intent) { known(decide.DoStart)(n); n.MemberID = 8 }), listed: []cluster.Seen{*ours(aLearner)}, told: "member 8 is not in the member list"},
		"it was taken over":    {note: add(known(decide.DoStart), func(n *decide.Intent) { n.Added = false }), listed: []cluster.Seen{*ours(aLearner)}},

		"no answer, and none came":               {note: add(), want: decide.Belief{AddPending: true}, told: "etcd may still"},
		"no answer, and none came for long":      {note: add(func(n *decide.Intent) { n.At = now.Add(-cluster.UnseenAfter) })},
		"no answer, in the future":               {note: add(func(n *decide.Intent) { n.At = now.Add(time.Hour) }), want: decide.Belief{AddPending: true}, told: "etcd may still"},
		"no answer, and one came":                {note: add(), listed: []cluster.Seen{*ours(aLearner)}, told: "or from another client"},
		"no answer, and one was there":           {note: add(func(n *decide.Intent) { n.Before = append(n.Before, ourID) }), listed: []cluster.Seen{*ours(aLearner)}, told: "this host did not add it"},
		"no answer, of other URLs":               {note: add(func(n *decide.Intent) { n.PeerURLs = []string{"http://10.9.9.9:2380"} }), listed: []cluster.Seen{*ours(aLearner)}},
		"another's removal, and nothing of ours": {note: add(func(n *decide.Intent) { n.Do, n.Removing = decide.DoRemove, 2 })},
	} {
		t.Run(name, func(t *testing.T) {
			s := snapshot(append(voters(3), tc.listed...)...)
			s.NoQuorum = tc.lost
			got := decide.Believe(tc.note, s, ourName, []string{ourURL})
			assert.Equal(t, tc.told != "", got.Warning != "")
			assert.Contains(t, got.Warning, tc.told)
			got.Warning = ""
			assert.Equal(t, tc.want, got)
		})
	}
}

// The old learner is removed only if its server is certainly down.
func TestJoinRemovesOwnLearnerWithOldPeerURL(t *testing.T) {
	const stray = cluster.ID(8)
	strayed := func(changes ...change) cluster.Seen {
		return seen(stray, append([]change{aLearner, neverRan}, changes...)...)
	}
	for name, tc := range map[string]struct {
		it     cluster.Seen
		change func(*decide.Case)
		want   want
	}{
		"never started":                   {it: strayed(), want: remove},
		"started, and there is no data":   {it: strayed(), change: func(c *decide.Case) { c.Saved.Started, c.Data.Kind = true, cluster.DataEmpty }, want: remove},
		"started, and data is not known":  {it: strayed(), change: func(c *decide.Case) { c.Saved.Started = true }, want: does(decide.DoAddLearner)},
		"it answers":                      {it: strayed(func(m *cluster.Seen) { m.Liveness = cluster.Alive }), want: does(decide.DoAddLearner)},
		"it has run":                      {it: seen(stray, aLearner, silent), want: does(decide.DoAddLearner)},
		"it votes":                        {it: seen(stray, neverRan), want: does(decide.DoAddLearner)},
		"it is to be kept":                {it: strayed(), change: func(c *decide.Case) { c.Policy.OnFailure = decide.Keep }, want: does(decide.DoAddLearner)},
		"by its URL alone it is not ours": {it: strayed(), change: func(c *decide.Case) { c.Saved = decide.Belief{} }, want: does(decide.DoAddLearner)},
		"the join cannot be":              {it: strayed(alarmed("alarm:CORRUPT")), want: refuses(nil)},
	} {
		t.Run(name, func(t *testing.T) {
			c := decide.Case{Snapshot: snapshot(append(voters(3), tc.it)...),
				Goal:    decide.Goal{Name: ourName, PeerURLs: []string{ourURL}, Policy: filled(decide.Policy{})},
				Journal: decide.Journal{Saved: decide.Belief{ID: stray}}}
			if tc.change != nil {
				tc.change(&c)
			}
			act := joining(c, decide.Learning{})
			assert.NoError(t, tc.want.differs(act))
			if act.Do == decide.DoRemove {
				assert.Equal(t, stray, act.Member.ID)
			}
		})
	}
}
