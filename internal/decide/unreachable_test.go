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
	elsewhere := []cluster.Member{{ID: ourID, PeerURLs: []string{"http://10.0.0.99:2380"}}}
	for name, tc := range map[string]struct {
		data    string
		meant   cluster.ID // the expected cluster; 0 if unspecified
		started cluster.ID
		exit    *cluster.ExitError
		lists   []cluster.Member // the member list in the data directory
		moves   bool
		want    want
	}{
		"intact data": {data: "ours", want: start},
		"intact data, of the cluster that is meant": {data: "ours", meant: clusterID, want: start},
		"its server was started":                    {data: "ours", started: ourID, want: waitsFor(reason.ErrUnreachable)},
		"its server was started, and has ended":     {data: "ours", started: ourID, exit: &cluster.ExitError{Code: 1}, want: refuses(reason.ErrNotLive)},
		"intact data, under another address":        {data: "ours", lists: elsewhere, want: waitsFor(reason.ErrAddress)},
		"intact data, of a host that may move":      {data: "ours", lists: elsewhere, moves: true, want: start},
		"another member's data, at our address":     {data: "another's", lists: []cluster.Member{{ID: 8, PeerURLs: []string{"http://10.0.0.8:2380"}}, {ID: ourID, PeerURLs: []string{ourURL}}}, want: waitsFor(reason.ErrAddress)},
		"another cluster's data":                    {data: "foreign", meant: clusterID, want: refuses(reason.ErrForeignData)},
		"damaged data":                              {data: "damaged", want: refuses(reason.ErrDataDamaged)},
		"an empty disk":                             {data: "empty", want: waitsFor(reason.ErrUnreachable)},
		"a disk that nobody has looked at":          {data: "unknown", want: waitsFor(reason.ErrUnreachable)},
	} {
		t.Run(name, func(t *testing.T) {
			c := decide.Case{ReadErr: reason.ErrUnreachable, Data: dataDirs[tc.data],
				Goal:    decide.Goal{Cluster: tc.meant, Name: ourName, PeerURLs: []string{ourURL}},
				Journal: decide.Journal{Entry: launched(tc.started)}}
			c.Entry.Server.Exit = tc.exit
			c.Data.Members, c.Policy.UpdateAddress = tc.lists, tc.moves
			byLearner, byVoting := strategies(t)
			assert.NoError(t, tc.want.differs(joining(c, byLearner)), "learner")
			assert.NoError(t, tc.want.differs(joining(c, byVoting)), "voting")
		})
	}
}
