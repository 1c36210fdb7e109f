package revision

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestComparisonsAllowForLagAndTiming(t *testing.T) {
	at := func(index uint64, revision int64) Report { return Report{index, index, revision} }
	type results struct{ differ, lacksOfLeader, lacks, lacksRestored, refutes bool }
	for name, tc := range map[string]struct {
		m, other Report
		want     results
	}{
		"equal":                    {at(100, 50), at(100, 50), results{refutes: true}},
		"lagging":                  {at(90, 40), at(100, 50), results{refutes: true}},
		"ahead by writes":          {at(110, 60), at(100, 50), results{refutes: true}},
		"ahead without revisions":  {at(110, 50), at(100, 50), results{}},
		"surplus":                  {at(100, 60), at(100, 50), results{differ: true, refutes: true}},
		"one missing":              {at(100, 49), at(100, 50), results{differ: true, lacksOfLeader: true, refutes: true}},
		"one missing with a lag":   {at(90, 39), at(100, 50), results{refutes: true}},
		"two missing with a lag":   {at(90, 38), at(100, 50), results{lacksOfLeader: true, lacks: true}},
		"restored":                 {at(9, 1), at(10, 500), results{lacksOfLeader: true, lacks: true, lacksRestored: true}},
		"other applies a snapshot": {at(600, 498), Report{600, 10, 500}, results{lacksOfLeader: true, lacks: true}},
		"no revision":              {at(100, 0), at(100, 50), results{}},
		"no revision of other":     {at(100, 50), at(100, 0), results{}},
		"no index of other":        {at(100, 40), at(0, 50), results{}},
	} {
		m, other := tc.m, tc.other
		got := results{Differ(m, other), LacksOfLeader(m, other, nil), Lacks(m, other), LacksRestored(m, other), Refutes(m, other)}
		assert.Equal(t, tc.want, got, name)
	}
}

func TestSeriesFindsOneRevisionUnlessOtherEntriesHideIt(t *testing.T) {
	for name, tc := range map[string]struct {
		entries, writes int // between two reports
		surplus         int64
		want            Order
	}{
		"idle and equal":               {0, 0, 0, Equal},
		"idle with one more":           {0, 0, 1, More},
		"only writes and equal":        {3, 3, 0, Equal},
		"only writes with one fewer":   {3, 3, -1, Fewer},
		"no writes with one more":      {3, 0, 1, More},
		"mixed entries and equal":      {3, 2, 0, Unknown},
		"mixed entries with one fewer": {3, 2, -1, Unknown},
		"mixed entries with two fewer": {3, 2, -2, Fewer},
	} {
		index, revision := uint64(100), int64(50)
		next := func(surplus int64) Report {
			index, revision = index+uint64(tc.entries), revision+int64(tc.writes)
			return Report{index, index, revision + surplus}
		}
		var s Series
		for range 20 {
			s.Add(next(tc.surplus), next(0))
		}
		assert.Equal(t, tc.want, s.Order(), name)
		assert.Equal(t, tc.want != Unknown, s.Complete(), name)
	}
}

func TestSeriesTrustsNoSingleResult(t *testing.T) {
	var s Series
	s.Add(Report{100, 100, 50}, Report{100, 100, 50})
	assert.Equal(t, Unknown, s.Order())
	s.Add(Report{100, 100, 49}, Report{100, 100, 50})
	assert.Equal(t, Unknown, s.Order())
	s.Add(Report{100, 100, 49}, Report{100, 100, 50})
	assert.Equal(t, Fewer, s.Order())
	assert.False(t, s.Complete())
}
