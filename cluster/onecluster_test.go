package cluster

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/internal/reason"
)

func TestEndpointsMustAgreeOnClusterIDAndUpToDateVotersOnLeaderAndList(t *testing.T) {
	list := func(ids ...ID) List {
		var l List
		for _, id := range ids {
			l.Members = append(l.Members, Member{ID: id, Name: "m" + id.String(), PeerURLs: []string{"http://" + id.String() + ":2380"}})
		}
		return l
	}
	voter := func(id, clusterID, leader ID, l List) Endpoint {
		return Endpoint{URL: "http://" + id.String() + ":2379", Status: Status{ID: id, ClusterID: clusterID, Leader: leader}, List: l}
	}
	learner := voter(4, 1, 1, List{})
	learner.Status.Learner = true
	foreignLearner := voter(4, 2, 1, List{})
	foreignLearner.Status.Learner = true
	lagging := func(e Endpoint) Endpoint {
		e.Status.Applied = 9 // the commit index is 10
		return e
	}
	dead := Endpoint{URL: "http://9:2379", Err: errors.New("refused")}
	withLearner := list(1, 2, 3)
	withLearner.Members[2].Learner = true
	for name, tc := range map[string]struct {
		endpoints []Endpoint
		want      ID
		err       error
		unused    int
	}{
		"no endpoints":                    {nil, 0, nil, 0},
		"one voter":                       {[]Endpoint{voter(1, 1, 1, list(1))}, 0, nil, 0},
		"three voters":                    {[]Endpoint{voter(1, 1, 1, list(1, 2, 3)), voter(2, 1, 1, list(3, 2, 1)), voter(3, 1, 1, list(1, 2, 3))}, 0, nil, 0},
		"one voter, one dead endpoint":    {[]Endpoint{dead, voter(1, 1, 1, list(1))}, 0, nil, 0},
		"expected cluster ID":             {[]Endpoint{voter(1, 1, 1, list(1))}, 1, nil, 0},
		"unexpected cluster ID":           {[]Endpoint{voter(1, 1, 1, list(1))}, 2, reason.ErrWrongCluster, 0},
		"two clusters":                    {[]Endpoint{voter(1, 1, 1, list(1)), voter(2, 2, 2, list(2))}, 0, reason.ErrWrongCluster, 0},
		"other cluster has no leader":     {[]Endpoint{voter(1, 1, 1, list(1)), voter(2, 2, 0, list(2, 3))}, 0, reason.ErrWrongCluster, 1},
		"learner of another cluster":      {[]Endpoint{voter(1, 1, 1, list(1)), foreignLearner}, 0, reason.ErrWrongCluster, 1},
		"two leaders":                     {[]Endpoint{voter(1, 1, 1, list(1, 2)), voter(2, 1, 2, list(1, 2))}, 0, reason.ErrDiverged, 0},
		"lists differ in members":         {[]Endpoint{voter(1, 1, 1, list(1, 2)), voter(2, 1, 1, list(1, 2, 3))}, 0, reason.ErrDiverged, 0},
		"lists differ in a role":          {[]Endpoint{voter(1, 1, 1, list(1, 2, 3)), voter(2, 1, 1, withLearner)}, 0, reason.ErrDiverged, 0},
		"stale list of partitioned voter": {[]Endpoint{voter(1, 1, 1, list(1, 2)), voter(2, 1, 0, list(2, 3))}, 0, nil, 1},
		"list of removed member":          {[]Endpoint{voter(1, 1, 1, list(1, 2)), voter(3, 1, 2, list(1, 2))}, 0, nil, 1},
		"stale list of lagging voter":     {[]Endpoint{voter(1, 1, 1, list(1, 2)), lagging(voter(2, 1, 1, list(2, 3)))}, 0, nil, 0},
		"two leaders, one voter lags":     {[]Endpoint{voter(1, 1, 1, list(1, 2)), lagging(voter(2, 1, 2, list(2, 3)))}, 0, reason.ErrDiverged, 0},
		"two clusters, one voter lags":    {[]Endpoint{voter(1, 1, 1, list(1, 2)), lagging(voter(2, 2, 1, list(2, 3)))}, 0, reason.ErrWrongCluster, 0},
		"a learner":                       {[]Endpoint{voter(1, 1, 1, list(1, 2)), learner}, 0, nil, 1},
		"no endpoint has a leader":        {[]Endpoint{voter(1, 1, 0, list(1, 2))}, 0, nil, 1},
	} {
		t.Run(name, func(t *testing.T) {
			err := checkOneCluster(tc.endpoints, tc.want, 10)
			assert.ErrorIs(t, err, tc.err)
			assert.Equal(t, tc.err == nil, err == nil)
			unused, usable := splitUsable(tc.endpoints)
			assert.Len(t, unused, tc.unused)
			if tc.err == nil && len(tc.endpoints) > tc.unused {
				assert.Len(t, usable, len(tc.endpoints)-tc.unused)
			}
			for _, e := range tc.endpoints {
				if tc.err != nil && e.Err == nil {
					assert.ErrorContains(t, err, e.URL, "the error must name every endpoint")
				}
			}
		})
	}
}
