package decide_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// replacing returns a case in which the joiner replaces the member old.
func replacing(old cluster.ID, members ...cluster.Seen) decide.Case {
	return decide.Case{Snapshot: snapshot(members...),
		Goal:    decide.Goal{Name: ourName, PeerURLs: []string{ourURL}, Old: old, Policy: filled(decide.Policy{})},
		Journal: decide.Journal{Replacement: decide.Replacement{BlockedSince: now.Add(-time.Minute)}}}
}

const first = cluster.ID(1) // the leader

func TestReplacingChoosesNextActionFromClusterState(t *testing.T) {
	ofRelease := func(v string, members []cluster.Seen) []cluster.Seen {
		for i := range members {
			if members[i].Status.ID != 0 {
				members[i].Status.Version = v
			}
		}
		return members
	}
	inPlace := func(c *decide.Case) { m, _ := c.Snapshot.ByID(c.Old); c.PeerURLs = m.PeerURLs }
	sameName := func(c *decide.Case) { m, _ := c.Snapshot.ByID(c.Old); c.Name = m.Name }
	itsData := func(c *decide.Case) {
		c.Data = cluster.DataInfo{Kind: cluster.DataMember, ClusterID: clusterID, MemberID: c.Old}
	}
	moment := func(c *decide.Case) { c.Replacement.BlockedSince = now.Add(-time.Second) }
	rejoin := func(c *decide.Case) { c.Policy.Rejoin = true }
	asked := func(c *decide.Case) { c.Absent = map[cluster.ID]decide.Absence{c.Old: shown(time.Second)} }
	started := func(c *decide.Case) { c.Entry = launched(ourID) }
	read := func(c *decide.Case) { c.Entry, c.Proof = launched(ourID), proof() }
	served := func(c *decide.Case) { c.Served = true }
	noQuorum := func(c *decide.Case) { c.Snapshot.NoQuorum, c.Snapshot.Leader = true, 0 }
	const old3 = cluster.ID(3)
	for name, tc := range map[string]struct {
		old     cluster.ID
		members []cluster.Seen
		change  []func(*decide.Case)
		want    want
		order   decide.Order
		hint    string // of a refusal
	}{
		"one of three that live":                      {old: old3, members: voters(3), want: does(decide.DoAddLearner), order: decide.AddFirst},
		"the only one":                                {old: first, members: voters(1), want: does(decide.DoAddLearner), order: decide.AddFirst},
		"one of two that live":                        {old: 2, members: voters(2), want: does(decide.DoAddLearner), order: decide.AddFirst},
		"the dead one of three":                       {old: old3, members: live(3, 2), want: remove, order: decide.RemoveFirst},
		"the dead one of four":                        {old: 4, members: live(4, 3), want: does(decide.DoAddLearner), order: decide.AddFirst},
		"the dead one of four, before 3.6.11":         {old: 4, members: ofRelease("3.6.0", live(4, 3)), want: remove, order: decide.RemoveFirst},
		"the dead one of five":                        {old: 5, members: live(5, 4), want: does(decide.DoAddLearner), order: decide.AddFirst},
		"the dead one of five, before 3.6.11":         {old: 5, members: ofRelease("3.6.0", live(5, 4)), want: remove, order: decide.RemoveFirst},
		"one of two dead ones of five":                {old: 5, members: live(5, 3), want: remove, order: decide.RemoveFirst},
		"one of two dead ones of five, before 3.6.11": {old: 5, members: ofRelease("3.6.0", live(5, 3)), want: refuses(reason.ErrQuorumAtRisk), hint: "bring voter 4 (m4, http://10.0.0.4:2380) back, or remove it if it is lost permanently"},
		"a live one of three, beside a dead one":      {old: 2, members: live(3, 2), want: refuses(reason.ErrQuorumAtRisk), hint: "bring voter 3 (m3, http://10.0.0.3:2380) back, or remove it"},
		"a live one of five, beside two dead":         {old: 2, members: live(5, 3), want: refuses(reason.ErrQuorumAtRisk), hint: "bring voter 4"},
		"a live one of five, beside a dead one":       {old: 2, members: live(5, 4), want: does(decide.DoAddLearner), order: decide.AddFirst},

		"the dead one of three, for a moment":               {old: old3, members: live(3, 2), change: []func(*decide.Case){moment}, want: waitsFor(reason.ErrQuorumAtRisk)},
		"a live one beside one that is silent for a moment": {old: 2, members: live(3, 2), change: []func(*decide.Case){moment}, want: waitsFor(reason.ErrQuorumAtRisk)},
		"in place, beside one that is silent for a moment":  {old: 2, members: live(3, 2), change: []func(*decide.Case){moment, inPlace}, want: waitsFor(reason.ErrQuorumAtRisk)},
		"the dead one of three, that the leader hears":      {old: old3, members: append(voters(2), seen(3, silent, heard)), want: refuses(reason.ErrQuorumAtRisk), hint: "let this host reach voter 3"},
		"the dead one of three, by the host's own word":     {old: old3, members: append(voters(2), seen(3, dead)), change: []func(*decide.Case){moment}, want: remove, order: decide.RemoveFirst},
		"in place, for a moment":                            {old: old3, members: live(3, 2), change: []func(*decide.Case){moment, inPlace}, want: remove, order: decide.RemoveFirst},

		"in place, it lives, of three":    {old: old3, members: voters(3), change: []func(*decide.Case){inPlace}, want: remove, order: decide.RemoveFirst},
		"in place, it leads":              {old: first, members: voters(3), change: []func(*decide.Case){inPlace}, want: does(decide.DoMoveLeader), order: decide.RemoveFirst},
		"in place, it is dead, of three":  {old: old3, members: live(3, 2), change: []func(*decide.Case){inPlace}, want: remove, order: decide.RemoveFirst},
		"in place, beside a dead one":     {old: 2, members: live(3, 2), change: []func(*decide.Case){inPlace}, want: refuses(reason.ErrQuorumAtRisk), hint: "bring voter 3"},
		"in place, the only one":          {old: first, members: voters(1), change: []func(*decide.Case){inPlace}, want: refuses(reason.ErrQuorumAtRisk), hint: "its own name, peer URL and data directory"},
		"in place, of two":                {old: 2, members: voters(2), change: []func(*decide.Case){inPlace}, want: remove, order: decide.RemoveFirst},
		"in place, its data is there":     {old: old3, members: live(3, 2), change: []func(*decide.Case){inPlace, itsData}, want: refuses(reason.ErrRemoved)},
		"in place, its data may be moved": {old: old3, members: live(3, 2), change: []func(*decide.Case){inPlace, itsData, rejoin}, want: remove, order: decide.RemoveFirst},
		"under its name":                  {old: old3, members: voters(3), change: []func(*decide.Case){sameName}, want: remove, order: decide.RemoveFirst},
		"on its machine, elsewhere":       {old: old3, members: live(3, 2), change: []func(*decide.Case){itsData}, want: refuses(reason.ErrRemoved)},
		"a learner":                       {old: 4, members: append(voters(3), seen(4, aLearner)), want: remove, order: decide.RemoveFirst},
		"one that never ran":              {old: 4, members: append(voters(3), seen(4, neverRan)), want: does(decide.DoAddLearner), order: decide.AddFirst},

		"the slot is taken":               {old: old3, members: append(voters(3), seen(7, aLearner)), change: []func(*decide.Case){func(c *decide.Case) { c.Slot.Learners = 1 }}, want: waitsFor(reason.ErrSlotTaken), order: decide.AddFirst},
		"the slot is taken, and one dead": {old: old3, members: append(live(3, 2), seen(7, aLearner)), change: []func(*decide.Case){func(c *decide.Case) { c.Slot.Learners = 1 }}, want: waitsFor(reason.ErrSlotTaken)},
		"our address is another's":        {old: old3, members: voters(3), change: []func(*decide.Case){func(c *decide.Case) { c.PeerURLs = []string{"http://10.0.0.2:2380"} }}, want: refuses(reason.ErrOtherName), order: decide.AddFirst},
		"a web server is at our address": {old: old3, members: live(3, 2), change: []func(*decide.Case){func(c *decide.Case) {
			c.URLChecks = []decide.URLCheck{{URL: ourURL, Replies: []cluster.Reply{{Status: 200}}}}
		}}, want: refuses(reason.ErrURLInUse)},

		"ours is a learner":                    {old: old3, members: append(voters(3), *ours(aLearner)), want: start, order: decide.AddFirst},
		"ours is a learner, one dead of three": {old: old3, members: append(live(3, 2), *ours(aLearner)), want: remove, order: decide.RemoveFirst},
		"ours is a learner, and waited for":    {old: old3, members: append(live(3, 2), *ours(aLearner)), change: []func(*decide.Case){started}, want: remove, order: decide.RemoveFirst},
		"ours has caught up":                   {old: old3, members: append(voters(3), *ours(aLearner)), change: []func(*decide.Case){read}, want: does(decide.DoPromote), order: decide.AddFirst},
		"ours votes, and does not serve":       {old: old3, members: append(voters(3), *ours()), want: waitsFor(reason.ErrNotLive), order: decide.AddFirst},
		"ours votes, and returns at that":      {old: old3, members: append(voters(3), *ours()), change: []func(*decide.Case){started, func(c *decide.Case) { c.Policy.ReturnAt = decide.Promoted }}, want: waitsFor(reason.ErrNotLive), order: decide.AddFirst},
		"ours votes and serves":                {old: old3, members: append(voters(3), *ours()), change: []func(*decide.Case){served}, want: remove, order: decide.AddFirst},
		"ours votes and serves, the old leads": {old: first, members: append(voters(3), *ours()), change: []func(*decide.Case){served}, want: does(decide.DoMoveLeader), order: decide.AddFirst},

		"it is not in the list":         {old: 77, members: voters(3), want: want{decide.DoProve, reason.ErrUndecided}},
		"it is gone":                    {old: 77, members: voters(3), change: []func(*decide.Case){asked}, want: does(decide.DoAddLearner)},
		"it is gone, ours is a learner": {old: 77, members: append(voters(2), *ours(aLearner)), change: []func(*decide.Case){asked}, want: start},
		"it is gone, ours serves":       {old: 77, members: append(voters(2), *ours()), change: []func(*decide.Case){asked, served}, want: done},

		"no quorum":                       {old: old3, members: live(3, 1), change: []func(*decide.Case){noQuorum}, want: waitsFor(reason.ErrNoQuorum)},
		"no quorum, in place":             {old: old3, members: live(3, 1), change: []func(*decide.Case){noQuorum, inPlace, itsData}, want: waitsFor(reason.ErrNoQuorum)},
		"no quorum without our voter":     {old: 2, members: []cluster.Seen{seen(1), *ours(neverRan), seen(2, silent)}, change: []func(*decide.Case){noQuorum}, want: start},
		"nobody answers, the data is its": {old: old3, change: []func(*decide.Case){itsData, func(c *decide.Case) { c.ReadErr = reason.ErrUnreachable }}, want: waitsFor(reason.ErrUnreachable)},
		"nobody answers":                  {old: old3, change: []func(*decide.Case){func(c *decide.Case) { c.ReadErr = reason.ErrUnreachable }}, want: waitsFor(reason.ErrUnreachable)},
	} {
		t.Run(name, func(t *testing.T) {
			c := replacing(tc.old, tc.members...)
			for _, change := range tc.change {
				change(&c)
			}
			act := decide.Replacing(c)
			require.NoError(t, tc.want.differs(act))
			assert.Equal(t, tc.order, act.Order)
			assert.Equal(t, tc.order != "", act.Because != "", "it says why")
			if act.Do == decide.DoRemove {
				assert.Equal(t, tc.old, act.Member.ID, "nobody else goes")
			}
			if tc.hint != "" {
				assert.Contains(t, reason.Hint(act.Why), tc.hint)
			}
		})
	}
}

// A removal must keep the quorum. It may reduce the tolerated failures only if the old member
// conflicts with the new one. An added member must be promotable.
func TestReplacingKeepsQuorumAndFailureTolerance(t *testing.T) {
	acts := map[decide.Do]int{}
	for _, v := range []string{"3.5.16", "3.5.35", "3.6.16"} {
		for n := 1; n <= 5; n++ {
			for lives := range 1 << n {
				for old := cluster.ID(1); int(old) <= n; old++ {
					for _, inPlace := range []bool{false, true} {
						var members []cluster.Seen
						leader := cluster.ID(0)
						for id := cluster.ID(1); int(id) <= n; id++ {
							if lives&(1<<(id-1)) == 0 {
								members = append(members, seen(id, silent))
								continue
							}
							if leader == 0 {
								leader = id
							}
							members = append(members, seen(id, runs(v), knowsLeader(leader)))
						}
						c := replacing(old, members...)
						c.Snapshot.Leader = leader
						if c.Snapshot.NoQuorum = c.Snapshot.Margin() < 0; c.Snapshot.NoQuorum {
							c.Snapshot.Leader = 0
						}
						if inPlace {
							c.PeerURLs = members[old-1].PeerURLs
						}
						act := decide.Replacing(c)
						acts[act.Do]++
						what := fmt.Sprintf("%s, %d voters, alive %b, old %d, in place %t: %s %s", v, n, lives, old, inPlace, act.Do, act.Text)
						switch act.Do {
						case decide.DoRemove:
							f := cluster.Foresee(c.Snapshot, cluster.ToRemove, act.Member)
							require.GreaterOrEqual(t, f.Worst, 0, what)
							require.Empty(t, f.Refused, what)
							if !inPlace {
								require.GreaterOrEqual(t, f.Worst, f.Margin, what)
								require.False(t, c.Snapshot.InContact(members[old-1]), what)
							}
						case decide.DoAddLearner:
							require.False(t, inPlace, what)
							require.Empty(t, cluster.Foresee(c.Snapshot, cluster.ToAddLearner, cluster.Member{}).Refused, what)
						case decide.DoRefuse:
							require.ErrorIs(t, act.Why, reason.ErrQuorumAtRisk, what)
							require.False(t, strings.Contains(reason.Hint(act.Why), "the missing voters") && n > 1, "it names what would be safe: %s", what)
						case decide.DoWait:
							require.True(t, c.Snapshot.NoQuorum, what)
						default:
							require.Equal(t, decide.DoMoveLeader, act.Do, what)
							require.True(t, inPlace, what)
						}
					}
				}
			}
		}
	}
	for _, do := range []decide.Do{decide.DoRemove, decide.DoAddLearner, decide.DoRefuse, decide.DoWait, decide.DoMoveLeader} {
		assert.Positive(t, acts[do], do)
	}
}
