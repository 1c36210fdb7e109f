package decide_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/carry"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

func TestLearnerIsRemovedOnlyIfItsOwnBlankLogIsAbandoned(t *testing.T) {
	const id = cluster.ID(8)
	for name, tc := range map[string]struct {
		abandoned, target cluster.ID
		want              want
	}{
		"no such log":           {want: does(decide.DoStart)},
		"log of another member": {abandoned: 7, want: does(decide.DoStart)},
		"its own log":           {abandoned: id, want: remove},
		"in a promotion":        {abandoned: id, target: id, want: refuses(reason.ErrDataLost)},
	} {
		t.Run(name, func(t *testing.T) {
			own := seen(id, aLearner, neverRan, func(m *cluster.Seen) { m.PeerURLs = []string{joinerURL} })
			c := decide.Case{
				Snapshot: snapshot(append(voters(3), own)...), Data: cluster.DataInfo{Kind: cluster.DataEmpty}, Host: decide.Host{AbandonedLog: tc.abandoned},
				Goal: decide.Goal{Name: joinerName, PeerURLs: []string{joinerURL}, TargetID: tc.target, Policy: withDefaults(decide.Policy{})},
			}
			assert.True(t, decide.NeedsAbandonedLog(c))
			assert.NoError(t, tc.want.differs(joining(c, decide.Learning{})))
		})
	}
}

func TestServerAtPeerURLIsStoppedOnlyIfItMayRunOnBlankLog(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(*decide.Case)
		want   want
	}{
		"this cluster's server": {func(*decide.Case) {}, does(decide.DoArchive)},
		"no server":             {func(c *decide.Case) { c.URLChecks[0].Replies = nil }, does(decide.DoAddLearner)},
		"another cluster":       {func(c *decide.Case) { c.URLChecks[0].Replies[0].ClusterID = "bad" }, refuses(reason.ErrURLInUse)},
		"no stop hook":          {func(c *decide.Case) { c.Policy.CanStop = false }, refuses(reason.ErrURLInUse)},
		"no blank log":          {func(c *decide.Case) { carry.Set(&c.Data, carry.Origin{}) }, refuses(reason.ErrURLInUse)},
	} {
		t.Run(name, func(t *testing.T) {
			c := decide.Case{
				Snapshot: snapshot(voters(3)...), Data: cluster.DataInfo{Kind: cluster.DataEmpty},
				Goal: decide.Goal{Name: joinerName, PeerURLs: []string{joinerURL}, Policy: withDefaults(decide.Policy{CanStop: true})},
			}
			c.URLChecks = []decide.URLCheck{{URL: joinerURL, Replies: []cluster.Reply{{Status: 412, ClusterID: c.Snapshot.ClusterID.String()}}}}
			carry.Set(&c.Data, carry.Origin{Ignored: 8})
			tc.change(&c)
			assert.NoError(t, tc.want.differs(joining(c, decide.Learning{})))
		})
	}
}
