package decide_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// The table has the tolerated failures for each number of voters and live voters: now, with a live
// or failed new voter, and after removing an unreachable or live voter.
func TestForecastOfTheQuorum(t *testing.T) {
	type row struct {
		quorum, margin            int
		added, addedWorst         int
		removedSilent, removedOne int // tolerated failures after removing an unreachable or a live voter
	}
	for name, want := range map[string]row{
		"1 of 1": {1, 0, 0, -1, 0, -1},
		"0 of 1": {1, -1, -1, -2, -1, -1},
		"2 of 2": {2, 0, 1, 0, 0, 0},
		"1 of 2": {2, -1, 0, -1, 0, -1},
		"3 of 3": {2, 1, 1, 0, 0, 0},
		"2 of 3": {2, 0, 0, -1, 0, -1},
		"1 of 3": {2, -1, -1, -2, -1, -2},
		"4 of 4": {3, 1, 2, 1, 0, 1},
		"3 of 4": {3, 0, 1, 0, 1, 0},
		"2 of 4": {3, -1, 0, -1, 0, -1},
		"5 of 5": {3, 2, 2, 1, 0, 1},
		"4 of 5": {3, 1, 1, 0, 1, 0},
		"3 of 5": {3, 0, 0, -1, 0, -1},
		"2 of 5": {3, -1, -1, -2, -1, -2},
		"7 of 7": {4, 3, 3, 2, 0, 2},
		"6 of 7": {4, 2, 2, 1, 2, 1},
		"5 of 7": {4, 1, 1, 0, 1, 0},
		"4 of 7": {4, 0, 0, -1, 0, -1},
	} {
		t.Run(name, func(t *testing.T) {
			n, answer := sizes(t, name)
			s := snapshot(live(n, answer)...)
			f := cluster.Foresee(s, cluster.ToAddLearner, cluster.Member{})
			assert.Equal(t, [4]int{want.quorum, want.margin, want.quorum, want.margin}, [4]int{f.Quorum, f.Margin, f.QuorumAfter, f.MarginAfter}, "a learner changes nothing")
			assert.Equal(t, want.margin, f.Worst)
			assert.Equal(t, want.margin, s.Margin())
			assert.Equal(t, want.quorum, s.Quorum())
			for _, change := range []cluster.Change{cluster.ToAddVoter, cluster.ToPromote} {
				f = cluster.Foresee(s, change, cluster.Member{ID: ourID, Learner: true})
				assert.Equal(t, [2]int{want.added, want.addedWorst}, [2]int{f.MarginAfter, f.Worst}, change)
				assert.Equal(t, [2]int{n, n + 1}, [2]int{f.Voters, f.VotersAfter}, change)
				assert.Equal(t, want.addedWorst >= 0, f.Safe(), change)
			}
			if answer > 0 {
				f = cluster.Foresee(s, cluster.ToRemove, s.Members[0].Member)
				assert.Equal(t, [2]int{want.removedOne, want.removedOne}, [2]int{f.MarginAfter, f.Worst}, "remove a live one")
			}
			if answer < n && n > 1 {
				f = cluster.Foresee(s, cluster.ToRemove, s.Members[n-1].Member)
				assert.Equal(t, [2]int{want.removedSilent, want.removedSilent}, [2]int{f.MarginAfter, f.Worst}, "remove a silent one")
			}
		})
	}
}

func sizes(t *testing.T, name string) (n, answer int) {
	t.Helper()
	_, err := fmt.Sscanf(name, "%d of %d", &answer, &n)
	assert.NoError(t, err)
	return n, answer
}

// Before 3.5.30 and 3.6.11, an add requires connections to all voters. Since then, the quorum of
// the enlarged cluster is enough.
func TestForecastOfTheConnectionsAnAddNeeds(t *testing.T) {
	const old, young = "3.6.10", "3.6.11"
	for name, tc := range map[string]struct {
		n, answer            int
		refusedOld, refused  bool
		removeFirst, already bool // a dead voter must be removed first; already: also under the newer rule
	}{
		"1 of 1": {n: 1, answer: 1},
		"2 of 2": {n: 2, answer: 2},
		"1 of 2": {n: 2, answer: 1, refusedOld: true, refused: true},
		"3 of 3": {n: 3, answer: 3},
		"2 of 3": {n: 3, answer: 2, refusedOld: true, refused: true, removeFirst: true},
		"1 of 3": {n: 3, answer: 1, refusedOld: true, refused: true},
		"3 of 4": {n: 4, answer: 3, refusedOld: true, removeFirst: true},
		"4 of 5": {n: 5, answer: 4, refusedOld: true, removeFirst: true},
		"3 of 5": {n: 5, answer: 3, refusedOld: true, refused: true, removeFirst: true},
		"5 of 7": {n: 7, answer: 5, refusedOld: true, removeFirst: true},
		"4 of 7": {n: 7, answer: 4, refusedOld: true, refused: true, removeFirst: true},
		"3 of 7": {n: 7, answer: 3, refusedOld: true, refused: true},
	} {
		t.Run(name, func(t *testing.T) {
			for version, refused := range map[string]bool{"3.4.45": tc.refusedOld, "3.5.29": tc.refusedOld, old: tc.refusedOld, "": tc.refusedOld,
				"3.5.30": tc.refused, young: tc.refused, "3.7.3": tc.refused, "3.7.0-beta.0": tc.refused} {
				s := snapshot(live(tc.n, tc.answer)...)
				s.NoQuorum = s.Margin() < 0
				for i := range s.Members {
					s.Members[i].Status.Version = version
				}
				for _, change := range []cluster.Change{cluster.ToAddLearner, cluster.ToAddVoter} {
					f := cluster.Foresee(s, change, cluster.Member{})
					assert.Equal(t, refused, f.Refused != "", "%s on %q: %s", change, version, f.Refused)
					assert.Equal(t, refused && tc.removeFirst, f.RemoveFirst, "%s on %q", change, version)
				}
			}
		})
	}
}

func TestForecastUsesLeaderVersionOrElseLowestVersion(t *testing.T) {
	members := live(4, 3)
	members[0].Status.Version, members[1].Status.Version = "3.6.16", "3.6.10"
	for name, tc := range map[string]struct {
		leader  cluster.ID
		refused bool
	}{
		"the leader is new":          {1, false},
		"the leader is old":          {2, true},
		"nobody leads":               {0, true},
		"the leader did not answer":  {4, true},
		"the leader is not a member": {77, true},
	} {
		t.Run(name, func(t *testing.T) {
			s := snapshot(members...)
			s.Leader = tc.leader
			s.NoQuorum = s.Margin() < 0
			assert.Equal(t, tc.refused, cluster.Foresee(s, cluster.ToAddLearner, cluster.Member{}).Refused != "")
		})
	}
}

// etcd counts every member with a name as started, even if it is down.
func TestForecastOfStartedMembersAndRemoves(t *testing.T) {
	of := func(members []cluster.Seen, more ...cluster.Seen) []cluster.Seen { return append(members, more...) }
	for name, tc := range map[string]struct {
		members []cluster.Seen
		change  cluster.Change
		id      cluster.ID
		refused string
	}{
		"add a voter to one":                                 {voters(1), cluster.ToAddVoter, 0, ""},
		"add a voter beside one that never ran":              {of(voters(1), *ours(neverRan)), cluster.ToAddVoter, 0, "started voters: 1, required: 2"},
		"add a learner beside one that never ran":            {of(voters(1), *ours(neverRan)), cluster.ToAddLearner, 0, "1 of 2 voters are connected"},
		"add a voter to three, one never ran":                {of(voters(2), *ours(neverRan)), cluster.ToAddVoter, 0, "started voters: 2, required: 3"},
		"add a voter to three, one is dead but has a name":   {of(voters(2), seen(3, dead)), cluster.ToAddVoter, 0, "2 of 3 voters are connected"},
		"promote beside one":                                 {of(voters(1), *ours(aLearner)), cluster.ToPromote, ourID, ""},
		"promote one that has not published itself":          {of(voters(1), *ours(aLearner, neverRan)), cluster.ToPromote, ourID, ""},
		"promote beside a dead one: etcd does not look":      {of(voters(2), seen(3, dead), *ours(aLearner)), cluster.ToPromote, ourID, ""},
		"promote beside two that never ran":                  {of(voters(1), seen(2, neverRan), seen(3, neverRan), *ours(aLearner)), cluster.ToPromote, ourID, "started voters: 1 plus the learner, required: 3"},
		"remove a learner":                                   {of(live(3, 1), *ours(aLearner)), cluster.ToRemove, ourID, ""},
		"remove one of three":                                {voters(3), cluster.ToRemove, 3, ""},
		"remove one of two":                                  {voters(2), cluster.ToRemove, 2, ""},
		"remove the dead one of three":                       {of(voters(2), seen(3, dead)), cluster.ToRemove, 3, ""},
		"remove a live one of three, another is dead":        {of(voters(2), seen(3, dead)), cluster.ToRemove, 1, "connected voters left: 1, required: 2"},
		"remove the last":                                    {voters(1), cluster.ToRemove, 1, "started voters left: 0, required: 1"},
		"remove one of two that never ran":                   {of(voters(1), *ours(neverRan)), cluster.ToRemove, ourID, ""},
		"remove one that ran, of two of which one never did": {of(voters(1), *ours(neverRan)), cluster.ToRemove, 1, "started voters left: 0, required: 1"},
		"remove one that ran, of three of which two did":     {of(voters(2), *ours(neverRan)), cluster.ToRemove, 1, "started voters left: 1, required: 2"},
		"remove who is not there":                            {voters(3), cluster.ToRemove, 77, ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := snapshot(tc.members...)
			s.NoQuorum = s.Margin() < 0
			m, _ := s.ByID(tc.id)
			if m.ID == 0 {
				m.ID = tc.id
			}
			f := cluster.Foresee(s, tc.change, m.Member)
			if tc.refused == "" {
				assert.Empty(t, f.Refused)
				return
			}
			assert.Contains(t, f.Refused, tc.refused)
		})
	}
}

func TestForecastText(t *testing.T) {
	for name, tc := range map[string]struct {
		members []cluster.Seen
		change  cluster.Change
		want    string
	}{
		"a learner":                {voters(3), cluster.ToAddLearner, "add a learner (voters: 3 -> 3, quorum: 2, connected now: 3): tolerated failures: 1"},
		"the second voter":         {voters(1), cluster.ToAddVoter, "add a voter (voters: 1 -> 2, quorum: 2, connected now: 1): the quorum is lost if the new voter fails"},
		"the third":                {voters(2), cluster.ToPromote, "promote (voters: 2 -> 3, quorum: 2, connected now: 2): tolerates the failure of the new voter and 0 more"},
		"one of three, one silent": {live(3, 2), cluster.ToRemove, "remove (voters: 3 -> 2, quorum: 2, connected now: 2): the remaining voters would have no quorum; etcd will refuse: connected voters left: 1, required: 2"},
		"three, one silent":        {live(3, 2), cluster.ToAddLearner, "add a learner (voters: 3 -> 3, quorum: 2, connected now: 2): tolerated failures: 0; etcd will refuse: 2 of 3 voters are connected, etcd requires 3; start or remove the others first"},
		"one of three answers us, and a linearizable list was answered": {live(3, 1), cluster.ToAddLearner,
			"add a learner (voters: 3 -> 3, quorum: 2, reachable from this host: 1): the cluster has a quorum, but this host cannot verify that the change is safe"},
	} {
		t.Run(name, func(t *testing.T) {
			assert.Equal(t, tc.want, cluster.Foresee(snapshot(tc.members...), tc.change, tc.members[0].Member).String())
		})
	}
}

// To be safe, a member counts as failed if this host cannot reach it or another server responds at
// its URL.
func TestForecastCountsOnlyRespondingVotersAsLive(t *testing.T) {
	s := snapshot(seen(1), seen(2, silent), seen(3, fails(&cluster.WrongServerError{Want: 3, Got: 1})))
	s.Members[2].Liveness = cluster.Unknown
	assert.Equal(t, 1, cluster.Foresee(s, cluster.ToPromote, cluster.Member{}).Live)
	assert.Equal(t, -1, s.Margin())
}
