package model

import (
	"context"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
)

// The peer URLs of the initial members and of the actors.
var (
	initialURLs = []string{"http://10.0.0.1:2380", "http://10.0.0.2:2380", "http://10.0.0.3:2380", "http://10.0.0.4:2380", "http://10.0.0.5:2380"}
	actorURLs   = []string{"http://10.0.1.1:2380", "http://10.0.1.2:2380", "http://10.0.1.3:2380"}
)

// foreign is the peer URL of another client's joining server.
const foreign = "http://10.0.2.1:2380"

// starts are the initial cluster states.
var starts = map[string]struct {
	voters        int
	set           func(*clustertest.Cluster)
	down          bool // no quorum until the first actor has joined
	needsOperator bool // an operator must archive the joiner's data first
	moved         int  // this many hosts have changed addresses; all of them join
	// newer is the member that has writes which the cluster has lost.
	newer cluster.ID
	// evicts is the eviction policy to test; see schedule. Eviction from the slot takes 15 minutes.
	evicts string
	// repair ends a fault that lasts until all actors have returned; nil if there is none.
	repair func(*clustertest.Cluster)
	behind cluster.ID // the voter that is far behind until the repair
	// rivals is true if each actor removes another voter.
	rivals bool
	// verb is the operation that half of the schedules run first; empty for any.
	verb string
}{
	"four voters, one frozen": {voters: 4, rivals: true,
		set: func(c *clustertest.Cluster) { c.Pause(2) }, repair: func(c *clustertest.Cluster) { c.Resume(2) }},
	"three voters, two to be removed or replaced": {voters: 3, rivals: true},
	"three voters, one far behind": {voters: 3, behind: 2,
		set: func(c *clustertest.Cluster) { c.Lag(2, 9000); c.Put(10_000) }, repair: func(c *clustertest.Cluster) { c.Lag(2, 0) }},
	"three voters and own entry, and the leader applies entries late": {voters: 3, verb: "abort", set: func(c *clustertest.Cluster) {
		c.AddRaw(cluster.Member{PeerURLs: actorURLs[:1], Learner: true})
		c.Put(100)
		c.LagApply(1, 50)
		c.Put(100)
	}, repair: func(c *clustertest.Cluster) { c.LagApply(1, 0) }},
	"one voter":    {voters: 1},
	"three voters": {voters: 3},
	"five voters":  {voters: 5},
	"three voters, one dead": {voters: 3, set: func(c *clustertest.Cluster) {
		c.Kill(3)
	}},
	"three voters, one unreachable with the joiner's name": {voters: 3, evicts: "name", set: func(c *clustertest.Cluster) {
		c.SetName(3, "new0")
		c.Hide(3, true)
		c.OneWay(3, true)
	}},
	"three voters and a learner that never ran": {voters: 3, set: func(c *clustertest.Cluster) {
		c.AddRaw(cluster.Member{PeerURLs: []string{foreign}, Learner: true})
	}},
	"three voters and a learner that runs": {voters: 3, set: func(c *clustertest.Cluster) {
		c.Restart(c.AddRaw(cluster.Member{PeerURLs: []string{foreign}, Learner: true}))
	}},
	"three voters and a learner that runs, and has no name yet": {voters: 3, evicts: "slot", set: func(c *clustertest.Cluster) {
		id := addRunning(c, cluster.Member{PeerURLs: []string{foreign}, Learner: true})
		c.SetName(id, "")
		c.SetClientURLs(id)
	}},
	"three voters without the strict reconfiguration check, one dead": {voters: 3, set: func(c *clustertest.Cluster) {
		c.SetStrict(false)
		c.Kill(2)
	}},
	"three voters and own entry": {voters: 3, set: func(c *clustertest.Cluster) {
		c.AddRaw(cluster.Member{PeerURLs: actorURLs[:1], Learner: true})
	}},
	"three voters and own entry, and own data is a removed member's": {voters: 3, set: func(c *clustertest.Cluster) {
		c.Removed(addRunning(c, cluster.Member{Name: "new0", PeerURLs: actorURLs[:1]}))
		c.AddRaw(cluster.Member{PeerURLs: actorURLs[:1], Learner: true})
	}},
	"three voters and own entry, and own data is another cluster's": {voters: 3, needsOperator: true, set: func(c *clustertest.Cluster) {
		c.AddRaw(cluster.Member{PeerURLs: actorURLs[:1], Learner: true})
		c.Host(actorURLs[0]).SetData(0xbad, 4)
	}},
	"three voters and own learner with its disk wiped": {voters: 3, set: func(c *clustertest.Cluster) {
		c.Wipe(addRunning(c, cluster.Member{Name: "new0", PeerURLs: actorURLs[:1], Learner: true}))
	}},
	"three voters and own voter with its disk wiped": {voters: 3, set: func(c *clustertest.Cluster) {
		c.Wipe(addRunning(c, cluster.Member{Name: "new0", PeerURLs: actorURLs[:1]}))
	}},
	"three voters and own voter, stopped": {voters: 3, set: func(c *clustertest.Cluster) {
		c.Kill(addRunning(c, cluster.Member{Name: "new0", PeerURLs: actorURLs[:1]}))
	}},
	"three voters, data of a removed member": {voters: 3, set: func(c *clustertest.Cluster) {
		c.Removed(addRunning(c, cluster.Member{Name: "new0", PeerURLs: actorURLs[:1]}))
	}},
	"three voters and own learner that runs": {voters: 3, set: func(c *clustertest.Cluster) {
		addRunning(c, cluster.Member{Name: "new0", PeerURLs: actorURLs[:1], Learner: true})
	}},
	"three voters and own voter, under a former address": {voters: 3, set: func(c *clustertest.Cluster) {
		id := addRunning(c, cluster.Member{Name: "new0", PeerURLs: actorURLs[:1]})
		leader, _ := c.Member(c.Leader())
		if err := c.Update(context.Background(), cluster.Target{Member: leader}, id, []string{foreign}); err != nil {
			panic(err)
		}
		c.Kill(id)
	}},
	"three voters, and own data is another cluster's": {voters: 3, needsOperator: true, set: func(c *clustertest.Cluster) {
		c.Host(actorURLs[0]).SetData(0xbad, 4)
	}},
	"three voters, and own data is damaged": {voters: 3, needsOperator: true, set: func(c *clustertest.Cluster) {
		c.Host(actorURLs[0]).Damage("bad magic")
	}},
	"three voters, and this host's voter has a new address": {voters: 3, set: func(c *clustertest.Cluster) {
		addRunning(c, cluster.Member{Name: "new0", PeerURLs: []string{foreign}})
		c.Host(foreign).SwapData(c.Host(actorURLs[0]))
	}},
	"one voter, and two with exchanged addresses":    {voters: 1, moved: 2, set: exchanged},
	"three voters, and two with exchanged addresses": {voters: 3, moved: 2, set: exchanged},
	"one voter, and one with the former address of a third": {voters: 1, moved: 2, set: func(c *clustertest.Cluster) {
		addRunning(c, cluster.Member{Name: "new0", PeerURLs: []string{foreign}})
		addRunning(c, cluster.Member{Name: "new1", PeerURLs: actorURLs[:1]})
		c.Host(actorURLs[0]).SwapData(c.Host(actorURLs[1]))
		c.Host(foreign).SwapData(c.Host(actorURLs[0]))
	}},
	"a cluster founded again or restored with its old token": {voters: 1, newer: 2, needsOperator: true, set: func(c *clustertest.Cluster) {
		c.Put(1_000_000)
		addRunning(c, cluster.Member{Name: "new0", PeerURLs: actorURLs[:1]})
		c.FoundAgain(1)
	}},
	"a cluster restored with a new token": {voters: 1, needsOperator: true, set: func(c *clustertest.Cluster) {
		c.Host(actorURLs[0]).SetData(0xbad, 0xbad2)
	}},
	"three voters, and this host's voter has founded a second cluster": {voters: 3, needsOperator: true, set: func(c *clustertest.Cluster) {
		c.Wipe(addRunning(c, cluster.Member{Name: "new0", PeerURLs: actorURLs[:1]}))
		c.Stranger(actorURLs[0])
	}},
	"one voter, and own voter that never ran": {voters: 1, down: true, set: func(c *clustertest.Cluster) {
		c.AddRaw(cluster.Member{PeerURLs: actorURLs[:1]})
	}},
}

// exchanged adds two voters and stops them, each at the address of the other.
func exchanged(c *clustertest.Cluster) {
	addRunning(c, cluster.Member{Name: "new0", PeerURLs: actorURLs[1:2]})
	addRunning(c, cluster.Member{Name: "new1", PeerURLs: actorURLs[:1]})
	c.Host(actorURLs[0]).SwapData(c.Host(actorURLs[1]))
}

// addRunning adds a member that has run for a while.
func addRunning(c *clustertest.Cluster, m cluster.Member) cluster.ID {
	id := c.AddRaw(m)
	c.Restart(id)
	time.Sleep(10 * time.Second)
	return id
}

func begin(name string) *clustertest.Cluster {
	s := starts[name]
	c := clustertest.New(initialURLs[:s.voters]...)
	if s.set != nil {
		s.set(c)
	}
	if s.moved > 0 {
		time.Sleep(10 * time.Second) // the hosts reboot, and a leader without a quorum steps down
	}
	return c
}
