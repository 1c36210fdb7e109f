// Package clustertest is an in-memory etcd cluster that implements [cluster.Client], for unit
// tests of installers, operators and other programs that add members.
//
//	cluster := clustertest.New("http://a:2380", "http://b:2380", "http://c:2380")
//	host := cluster.Host("http://d:2380")
//	joiner, err := learner.NewJoiner(cluster, "m4", member.Config{Start: host.Start, StopMember: host.StopMember})
//
// It simulates the raft log, the member list, the leader, and each server's received and applied
// index. It responds, refuses, waits and loses its quorum like the etcd release of each server,
// with etcd's error values. A test injects faults into machines ([Cluster.Kill], [Cluster.Pause],
// [Cluster.CutPeer], [Cluster.Lag], [Host.Wipe], …) or single calls ([Cluster.Fault]). Then it
// checks the requests ([Cluster.Calls], [Cluster.Writes]) and the cluster's health
// ([Cluster.HasQuorum], [Cluster.QuorumLost], [Cluster.VotesGivenToDead]).
//
// The cluster uses time.Now and has no background goroutines. Each call advances the state to the
// current time, and blocks only on a timer, its context or another call. So timeouts take no real
// time under testing/synctest; create the cluster inside the bubble that uses it. All methods may
// be called concurrently.
//
// Its limits: entries are only counted and have no keys or values, partitions cut off single
// members, all servers share the same limits and rules, and auth is limited to [Cluster.Deny].
// The conformance suite in etcdtest compares it with real servers; any difference is a bug here.
package clustertest

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/version"
)

// ClusterID is the cluster ID of every [Cluster].
const ClusterID cluster.ID = 0xc1

const (
	startIndex     = 10 // of the raft log of a new cluster
	longAgo        = -1 * time.Hour
	defaultVersion = "3.6.16" // of every server until SetVersion
)

// Cluster is an in-memory etcd cluster. Make one with [New].
type Cluster struct {
	// Timing is how long things take. Set it before the first call.
	Timing Timing

	mu      sync.Mutex
	changed chan struct{} // closed, and replaced, whenever the state has moved
	dirty   bool          // the state was changed since react
	now     time.Time     // the moment that the state is at
	events  []event

	raft
	nodes     []*node // the member list as committed
	removed   map[cluster.ID]bool
	issuedIDs map[string]cluster.ID // which ID a set of URLs got in which second
	nextID    cluster.ID
	history   []view
	hosts     []*Host
	knobs     map[cluster.ID]*knobs

	options
	journal
	faults
	carriers
	violationLog
}

var _ cluster.Client = (*Cluster)(nil)

// options are the settings of the cluster as a whole.
type options struct {
	version         version.Version // default for all servers
	limit           int             // --max-learners
	database        int64           // bytes of every database, beside what the log adds
	lenient         bool            // --strict-reconfig-check=false
	supervised      bool
	noPeerRead      bool
	snapshotJoin    bool
	dropUncommitted bool
	downgrading     bool
	undecided       bool     // the cluster version is not set yet
	own             []string // endpoints of the caller's own client; nil: the voters'
	routes          map[string]cluster.ID
	webs            map[string]Web // by address
	alarms          []alarm
}

// node is one entry of the member list, with what the leader knows of it.
type node struct {
	cluster.Member
	voter bool    // in raft; the list may say otherwise (etcd #21694)
	ghost bool    // in the member list only
	match float64 // the leader's Match: what it has received
	acked float64 // of that, what counts for a commit
	added time.Time
}

// New makes a cluster of voters with these peer URLs, one argument a member; a
// member's several URLs are separated by commas. The IDs are 1, 2, 3 …, the
// names m1, m2, m3 …; the client URLs are the same hosts with port 2379. All are
// started and have been connected for long, the first one leads, and later
// members get the next IDs.
//
// With testing/synctest, call New inside the bubble that uses the cluster; otherwise its methods panic.
func New(peerURLs ...string) *Cluster {
	c := &Cluster{
		Timing:    defaultTiming,
		changed:   make(chan struct{}),
		now:       time.Now(),
		raft:      raft{term: 2, last: startIndex, commit: startIndex},
		removed:   map[cluster.ID]bool{},
		issuedIDs: map[string]cluster.ID{},
		knobs:     map[cluster.ID]*knobs{},
		options:   options{version: version.MustParse(defaultVersion), limit: 1, database: emptyDB, routes: map[string]cluster.ID{}, webs: map[string]Web{}},
		faults:    newFaults(),
		carriers:  carriers{carried: map[*process]int{}, held: map[string]time.Time{}},
	}
	for _, urls := range peerURLs {
		c.found(strings.Split(urls, ","))
	}
	if len(c.nodes) > 0 {
		c.leader, c.leading = c.nodes[0].ID, c.proc(c.nodes[0].ID)
	}
	c.remember()
	c.react()
	return c
}

// NewInstant is [New] with a zero [Timing]: for an example, or a test in real time.
func NewInstant(peerURLs ...string) *Cluster {
	c := New(peerURLs...)
	c.Timing = Timing{}
	return c
}

// found adds one of the members that the cluster begins with.
func (c *Cluster) found(urls []string) {
	c.nextID++
	n := &node{
		Member: cluster.Member{
			ID: c.nextID, Name: fmt.Sprintf("m%d", c.nextID),
			PeerURLs: urls, ClientURLs: clientURLs(urls),
		},
		voter: true, match: startIndex, acked: startIndex, added: c.now.Add(longAgo),
	}
	c.nodes = append(c.nodes, n)
	c.run(n)
}

// run starts a server for n that is caught up and serving.
func (c *Cluster) run(n *node) {
	h := c.host(n.PeerURLs)
	h.data = &data{id: n.ID, cluster: ClusterID, name: n.Name, progress: progress{log: c.last, applied: c.commit, bytes: entryBytes * c.last}}
	h.exit = nil
	h.proc = &process{
		host: h, id: n.ID, name: n.Name, started: c.now.Add(longAgo), linked: c.now.Add(longAgo),
		goal: c.last, serving: true, published: true,
	}
}

// Members is the member list as it is committed.
func (c *Cluster) Members() []cluster.Member {
	var list []cluster.Member
	c.with(func() { list = c.list() })
	return list
}

// Member is the entry with this ID as it is committed.
func (c *Cluster) Member(id cluster.ID) (cluster.Member, bool) {
	for _, m := range c.Members() {
		if m.ID == id {
			return m, true
		}
	}
	return cluster.Member{}, false
}

// ViewOf returns the local member list of a member's server, or nil if it is not running.
func (c *Cluster) ViewOf(id cluster.ID) []cluster.Member {
	var view []cluster.Member
	c.with(func() {
		if p := c.openProc(id); p != nil {
			view = cloneAll(c.viewOf(p))
		}
	})
	return view
}

// Leader is the voter that leads now, 0 if none does.
func (c *Cluster) Leader() cluster.ID {
	var id cluster.ID
	c.with(func() { id = c.leader })
	return id
}

// Index is the committed raft index.
func (c *Cluster) Index() uint64 {
	var i uint64
	c.with(func() { i = uint64(c.commit) })
	return i
}

// list is a copy of the member list, by ID as etcd gives it.
func (c *Cluster) list() []cluster.Member {
	list := make([]cluster.Member, len(c.nodes))
	for i, n := range c.nodes {
		list[i] = clone(n.Member)
	}
	slices.SortFunc(list, func(a, b cluster.Member) int { return cmp.Compare(a.ID, b.ID) })
	return list
}

func (c *Cluster) node(id cluster.ID) *node {
	for _, n := range c.nodes {
		if n.ID == id {
			return n
		}
	}
	return nil
}

func clone(m cluster.Member) cluster.Member {
	m.PeerURLs = append([]string(nil), m.PeerURLs...)
	m.ClientURLs = append([]string(nil), m.ClientURLs...)
	return m
}

func cloneAll(list []cluster.Member) []cluster.Member {
	out := make([]cluster.Member, len(list))
	for i, m := range list {
		out[i] = clone(m)
	}
	return out
}
