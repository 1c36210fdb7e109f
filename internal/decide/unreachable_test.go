package decide_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

// All endpoints are down, as after a power cut. A problem on this host takes precedence over
// ErrUnreachable.
func TestJoinDecidesFromLocalDataIfClusterIsUnreachable(t *testing.T) {
	elsewhere := []cluster.Member{{ID: joinerID, PeerURLs: []string{"http://10.0.0.99:2380"}}}
	for name, tc := range map[string]struct {
		data        string
		wantCluster cluster.ID // the expected cluster; 0 if unspecified
		started     cluster.ID
		exit        *cluster.ExitError
		lists       []cluster.Member // the member list in the data directory
		moves       bool
		want        want
	}{
		"intact data":                                 {data: "own", want: start},
		"intact data of the expected cluster":         {data: "own", wantCluster: clusterID, want: start},
		"server started":                              {data: "own", started: joinerID, want: waitsFor(reason.ErrUnreachable)},
		"server started and exited":                   {data: "own", started: joinerID, exit: &cluster.ExitError{Code: 1}, want: refuses(reason.ErrNotLive)},
		"intact data, address changed":                {data: "own", lists: elsewhere, want: waitsFor(reason.ErrAddress)},
		"intact data, address changed, UpdateAddress": {data: "own", lists: elsewhere, moves: true, want: start},
		"data of a member with another address":       {data: "other member", lists: []cluster.Member{{ID: 8, PeerURLs: []string{"http://10.0.0.8:2380"}}, {ID: joinerID, PeerURLs: []string{joinerURL}}}, want: waitsFor(reason.ErrAddress)},
		"another cluster's data":                      {data: "foreign", wantCluster: clusterID, want: refuses(reason.ErrForeignData)},
		"damaged data":                                {data: "damaged", want: refuses(reason.ErrDataDamaged)},
		"an empty disk":                               {data: "empty", want: waitsFor(reason.ErrUnreachable)},
		"data directory not inspected":                {data: "unknown", want: waitsFor(reason.ErrUnreachable)},
	} {
		t.Run(name, func(t *testing.T) {
			c := decide.Case{ReadErr: reason.ErrUnreachable, Data: dataDirs[tc.data],
				Goal:    decide.Goal{Cluster: tc.wantCluster, Name: joinerName, PeerURLs: []string{joinerURL}},
				Journal: decide.Journal{Entry: launched(tc.started)}}
			c.Entry.Server.Exit = tc.exit
			c.Data.Members, c.Policy.UpdateAddress = tc.lists, tc.moves
			byLearner, byVoting := strategies(t)
			assert.NoError(t, tc.want.differs(joining(c, byLearner)), "learner")
			assert.NoError(t, tc.want.differs(joining(c, byVoting)), "voting")
		})
	}
}
