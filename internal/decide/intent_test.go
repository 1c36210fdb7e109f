package decide_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
)

func TestSavedJoinStateIsTrustedOnlyAsFarAsMemberListConfirmsIt(t *testing.T) {
	add := func(change ...func(*decide.Intent)) decide.Intent {
		n := decide.Intent{Do: decide.DoAddLearner, At: now.Add(-time.Minute), Name: joinerName, PeerURLs: []string{joinerURL}, ClusterID: clusterID, Before: []cluster.ID{1, 2, 3}}
		for _, f := range change {
			f(&n)
		}
		return n
	}
	known := func(do decide.Do) func(*decide.Intent) {
		return func(n *decide.Intent) { n.Do, n.MemberID, n.Added = do, joinerID, true }
	}
	elsewhere := func(m *cluster.Seen) { m.PeerURLs = []string{"http://10.9.9.9:2380"} }
	for name, tc := range map[string]struct {
		intent  decide.Intent
		listed  []cluster.Seen
		lost    bool // the quorum is lost
		want    decide.ConfirmedIntent
		warning string
	}{
		"no saved state":                  {listed: []cluster.Seen{*joiner(aLearner)}},
		"state of another cluster":        {intent: add(func(n *decide.Intent) { n.ClusterID = 0xbad }), warning: "saved state: it belongs to cluster bad"},
		"no quorum, list may be outdated": {intent: add(known(decide.DoStart)), lost: true},
		"saved ID is listed":              {intent: add(known(decide.DoAddLearner)), listed: []cluster.Seen{*joiner(aLearner)}, want: decide.ConfirmedIntent{ID: joinerID}},
		"saved ID has other URLs":         {intent: add(known(decide.DoAddLearner)), listed: []cluster.Seen{*joiner(aLearner, elsewhere)}, want: decide.ConfirmedIntent{ID: joinerID}},
		"host was renamed":                {intent: add(known(decide.DoAddLearner), func(n *decide.Intent) { n.Name = "renamed" }), listed: []cluster.Seen{*joiner(aLearner)}, want: decide.ConfirmedIntent{ID: joinerID}},
		"state of another host": {intent: add(known(decide.DoAddLearner), func(n *decide.Intent) { n.Name, n.PeerURLs = "other", []string{"http://10.9.9.9:2380"} }),
			listed: []cluster.Seen{*joiner(aLearner, elsewhere)}, warning: "it belongs to another host (other at http://10.9.9.9:2380)"},
		"server was started":               {intent: add(known(decide.DoStart), func(n *decide.Intent) { n.Started = true }), listed: []cluster.Seen{*joiner(aLearner)}, want: decide.ConfirmedIntent{ID: joinerID, Started: true}},
		"promotion was requested":          {intent: add(known(decide.DoPromote)), listed: []cluster.Seen{*joiner(aLearner)}, want: decide.ConfirmedIntent{ID: joinerID, Promoting: true}},
		"saved ID is not listed":           {intent: add(known(decide.DoStart)), warning: "is not in the member list"},
		"another member has the peer URLs": {intent: add(func(n *decide.Intent) { known(decide.DoStart)(n); n.MemberID = 8 }), listed: []cluster.Seen{*joiner(aLearner)}, warning: "member 8 is not in the member list"},
		"entry was adopted, not added":     {intent: add(known(decide.DoStart), func(n *decide.Intent) { n.Added = false }), listed: []cluster.Seen{*joiner(aLearner)}},

		"add pending, no entry":                    {intent: add(), want: decide.ConfirmedIntent{AddPending: true}, warning: "etcd may still"},
		"add pending, no entry after UnseenAfter":  {intent: add(func(n *decide.Intent) { n.At = now.Add(-cluster.UnseenAfter) })},
		"add pending, saved time is in the future": {intent: add(func(n *decide.Intent) { n.At = now.Add(time.Hour) }), want: decide.ConfirmedIntent{AddPending: true}, warning: "etcd may still"},
		"add pending, new entry listed":            {intent: add(), listed: []cluster.Seen{*joiner(aLearner)}, warning: "or from another client"},
		"add pending, entry existed before":        {intent: add(func(n *decide.Intent) { n.Before = append(n.Before, joinerID) }), listed: []cluster.Seen{*joiner(aLearner)}, warning: "this host did not add it"},
		"add pending for other URLs":               {intent: add(func(n *decide.Intent) { n.PeerURLs = []string{"http://10.9.9.9:2380"} }), listed: []cluster.Seen{*joiner(aLearner)}},
		"removal of another member":                {intent: add(func(n *decide.Intent) { n.Do, n.Removing = decide.DoRemove, 2 })},
	} {
		t.Run(name, func(t *testing.T) {
			s := snapshot(append(voters(3), tc.listed...)...)
			s.NoQuorum = tc.lost
			got := decide.ConfirmIntent(tc.intent, s, joinerName, []string{joinerURL})
			assert.Equal(t, tc.warning != "", got.Warning != "")
			assert.Contains(t, got.Warning, tc.warning)
			got.Warning = ""
			assert.Equal(t, tc.want, got)
		})
	}
}

// The old learner is removed only if its server is certainly down.
func TestJoinRemovesOwnLearnerWithOldPeerURLIfItNeverRan(t *testing.T) {
	const oldID = cluster.ID(8)
	oldLearner := func(changes ...change) cluster.Seen {
		return seen(oldID, append([]change{aLearner, neverRan}, changes...)...)
	}
	for name, tc := range map[string]struct {
		old    cluster.Seen
		change func(*decide.Case)
		want   want
	}{
		"never started":                  {old: oldLearner(), want: remove},
		"started, and there is no data":  {old: oldLearner(), change: func(c *decide.Case) { c.Saved.Started, c.Data.Kind = true, cluster.DataEmpty }, want: remove},
		"started, and data is not known": {old: oldLearner(), change: func(c *decide.Case) { c.Saved.Started = true }, want: does(decide.DoAddLearner)},
		"learner responds":               {old: oldLearner(func(m *cluster.Seen) { m.Liveness = cluster.Alive }), want: does(decide.DoAddLearner)},
		"learner has run":                {old: seen(oldID, aLearner, unreachable), want: does(decide.DoAddLearner)},
		"already a voter":                {old: seen(oldID, neverRan), want: does(decide.DoAddLearner)},
		"policy Keep":                    {old: oldLearner(), change: func(c *decide.Case) { c.Policy.OnFailure = decide.Keep }, want: does(decide.DoAddLearner)},
		"no saved ID":                    {old: oldLearner(), change: func(c *decide.Case) { c.Saved = decide.ConfirmedIntent{} }, want: does(decide.DoAddLearner)},
		"CORRUPT alarm forbids the join": {old: oldLearner(alarmed("alarm:CORRUPT")), want: refuses(nil)},
	} {
		t.Run(name, func(t *testing.T) {
			c := decide.Case{Snapshot: snapshot(append(voters(3), tc.old)...),
				Goal:    decide.Goal{Name: joinerName, PeerURLs: []string{joinerURL}, Policy: withDefaults(decide.Policy{})},
				Journal: decide.Journal{Saved: decide.ConfirmedIntent{ID: oldID}}}
			if tc.change != nil {
				tc.change(&c)
			}
			act := joining(c, decide.Learning{})
			assert.NoError(t, tc.want.differs(act))
			if act.Do == decide.DoRemove {
				assert.Equal(t, oldID, act.Member.ID)
			}
		})
	}
}
