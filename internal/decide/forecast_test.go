package decide_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
)

// The table has the tolerated failures for each number of voters and live voters: now, with a live
// or failed new voter, and after removing an unreachable or live voter.
func TestForecastComputesQuorumAndToleratedFailures(t *testing.T) {
	type row struct {
		quorum, margin                  int
		added, addedWorst               int
		removedUnreachable, removedLive int // tolerated failures after removing an unreachable or a live voter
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
			n, reachable := sizes(t, name)
			s := snapshot(live(n, reachable)...)
			f := cluster.Foresee(s, cluster.ToAddLearner, cluster.Member{})
			assert.Equal(t, [4]int{want.quorum, want.margin, want.quorum, want.margin}, [4]int{f.Quorum, f.Margin, f.QuorumAfter, f.MarginAfter}, "a learner must not affect the quorum")
			assert.Equal(t, want.margin, f.Worst)
			assert.Equal(t, want.margin, s.Margin())
			assert.Equal(t, want.quorum, s.Quorum())
			for _, change := range []cluster.Change{cluster.ToAddVoter, cluster.ToPromote} {
				f = cluster.Foresee(s, change, cluster.Member{ID: joinerID, Learner: true})
				assert.Equal(t, [2]int{want.added, want.addedWorst}, [2]int{f.MarginAfter, f.Worst}, change)
				assert.Equal(t, [2]int{n, n + 1}, [2]int{f.Voters, f.VotersAfter}, change)
				assert.Equal(t, want.addedWorst >= 0, f.Safe(), change)
			}
			if reachable > 0 {
				f = cluster.Foresee(s, cluster.ToRemove, s.Members[0].Member)
				assert.Equal(t, [2]int{want.removedLive, want.removedLive}, [2]int{f.MarginAfter, f.Worst}, "remove a live voter")
			}
			if reachable < n && n > 1 {
				f = cluster.Foresee(s, cluster.ToRemove, s.Members[n-1].Member)
				assert.Equal(t, [2]int{want.removedUnreachable, want.removedUnreachable}, [2]int{f.MarginAfter, f.Worst}, "remove an unreachable voter")
			}
		})
	}
}

func sizes(t *testing.T, name string) (n, reachable int) {
	t.Helper()
	_, err := fmt.Sscanf(name, "%d of %d", &reachable, &n)
	assert.NoError(t, err)
	return n, reachable
}

// Before 3.5.30 and 3.6.11, an add requires connections to all voters. Since then, the quorum of
// the enlarged cluster is enough.
func TestForecastPredictsRefusedAddIfTooFewVotersAreConnected(t *testing.T) {
	const old, young = "3.6.10", "3.6.11"
	for name, tc := range map[string]struct {
		n, reachable        int
		refusedOld, refused bool
		removeFirst         bool // a dead voter must be removed first
	}{
		"1 of 1": {n: 1, reachable: 1},
		"2 of 2": {n: 2, reachable: 2},
		"1 of 2": {n: 2, reachable: 1, refusedOld: true, refused: true},
		"3 of 3": {n: 3, reachable: 3},
		"2 of 3": {n: 3, reachable: 2, refusedOld: true, refused: true, removeFirst: true},
		"1 of 3": {n: 3, reachable: 1, refusedOld: true, refused: true},
		"3 of 4": {n: 4, reachable: 3, refusedOld: true, removeFirst: true},
		"4 of 5": {n: 5, reachable: 4, refusedOld: true, removeFirst: true},
		"3 of 5": {n: 5, reachable: 3, refusedOld: true, refused: true, removeFirst: true},
		"5 of 7": {n: 7, reachable: 5, refusedOld: true, removeFirst: true},
		"4 of 7": {n: 7, reachable: 4, refusedOld: true, refused: true, removeFirst: true},
		"3 of 7": {n: 7, reachable: 3, refusedOld: true, refused: true},
	} {
		t.Run(name, func(t *testing.T) {
			for version, refused := range map[string]bool{"3.4.45": tc.refusedOld, "3.5.29": tc.refusedOld, old: tc.refusedOld, "": tc.refusedOld,
				"3.5.30": tc.refused, young: tc.refused, "3.7.3": tc.refused, "3.7.0-beta.0": tc.refused} {
				s := snapshot(live(tc.n, tc.reachable)...)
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
		"leader runs 3.6.16":         {1, false},
		"leader runs 3.6.10":         {2, true},
		"no leader":                  {0, true},
		"leader is unreachable":      {4, true},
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
func TestForecastPredictsStrictReconfigurationCheck(t *testing.T) {
	of := func(members []cluster.Seen, more ...cluster.Seen) []cluster.Seen { return append(members, more...) }
	for name, tc := range map[string]struct {
		members []cluster.Seen
		change  cluster.Change
		id      cluster.ID
		refused string
	}{
		"add a second voter":                               {voters(1), cluster.ToAddVoter, 0, ""},
		"add a voter, one of two voters never ran":         {of(voters(1), *joiner(neverRan)), cluster.ToAddVoter, 0, "started voters: 1, required: 2"},
		"add a learner, one of two voters never ran":       {of(voters(1), *joiner(neverRan)), cluster.ToAddLearner, 0, "1 of 2 voters are connected"},
		"add a voter to three, one never ran":              {of(voters(2), *joiner(neverRan)), cluster.ToAddVoter, 0, "started voters: 2, required: 3"},
		"add a voter to three, one is dead but has a name": {of(voters(2), seen(3, dead)), cluster.ToAddVoter, 0, "2 of 3 voters are connected"},
		"promote in a cluster with one voter":              {of(voters(1), *joiner(aLearner)), cluster.ToPromote, joinerID, ""},
		"promote a learner without a name":                 {of(voters(1), *joiner(aLearner, neverRan)), cluster.ToPromote, joinerID, ""},
		"promote, etcd ignores a dead voter":               {of(voters(2), seen(3, dead), *joiner(aLearner)), cluster.ToPromote, joinerID, ""},
		"promote, two of three voters never ran":           {of(voters(1), seen(2, neverRan), seen(3, neverRan), *joiner(aLearner)), cluster.ToPromote, joinerID, "started voters: 1 plus the learner, required: 3"},
		"remove a learner":                                 {of(live(3, 1), *joiner(aLearner)), cluster.ToRemove, joinerID, ""},
		"remove one of three":                              {voters(3), cluster.ToRemove, 3, ""},
		"remove one of two":                                {voters(2), cluster.ToRemove, 2, ""},
		"remove the dead voter of three":                   {of(voters(2), seen(3, dead)), cluster.ToRemove, 3, ""},
		"remove a live one of three, another is dead":      {of(voters(2), seen(3, dead)), cluster.ToRemove, 1, "connected voters left: 1, required: 2"},
		"remove the last voter":                            {voters(1), cluster.ToRemove, 1, "started voters left: 0, required: 1"},
		"remove the unstarted voter of two":                {of(voters(1), *joiner(neverRan)), cluster.ToRemove, joinerID, ""},
		"remove the only started voter of two":             {of(voters(1), *joiner(neverRan)), cluster.ToRemove, 1, "started voters left: 0, required: 1"},
		"remove a started voter of three, one never ran":   {of(voters(2), *joiner(neverRan)), cluster.ToRemove, 1, "started voters left: 1, required: 2"},
		"remove an unknown member":                         {voters(3), cluster.ToRemove, 77, ""},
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

func TestForecastStringShowsVotersQuorumAndRisk(t *testing.T) {
	for name, tc := range map[string]struct {
		members []cluster.Seen
		change  cluster.Change
		want    string
	}{
		"add a learner":                 {voters(3), cluster.ToAddLearner, "add a learner (voters: 3 -> 3, quorum: 2, connected now: 3): tolerated failures: 1"},
		"add the second voter":          {voters(1), cluster.ToAddVoter, "add a voter (voters: 1 -> 2, quorum: 2, connected now: 1): the quorum is lost if the new voter fails"},
		"promote the third voter":       {voters(2), cluster.ToPromote, "promote (voters: 2 -> 3, quorum: 2, connected now: 2): tolerates the failure of the new voter and 0 more"},
		"remove, one voter unreachable": {live(3, 2), cluster.ToRemove, "remove (voters: 3 -> 2, quorum: 2, connected now: 2): this host finds too few remaining voters for a quorum"},
		"add, one voter unreachable":    {live(3, 2), cluster.ToAddLearner, "add a learner (voters: 3 -> 3, quorum: 2, connected now: 2): tolerated failures: 0; etcd will refuse: 2 of 3 voters are connected, etcd requires 3; repair or remove the others first"},
		"quorum exists, but this host reaches one of three voters": {live(3, 1), cluster.ToAddLearner,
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
	s := snapshot(seen(1), seen(2, unreachable), seen(3, fails(&cluster.WrongServerError{Want: 3, Got: 1})))
	s.Members[2].Liveness = cluster.Unknown
	assert.Equal(t, 1, cluster.Foresee(s, cluster.ToPromote, cluster.Member{}).Live)
	assert.Equal(t, -1, s.Margin())
}
