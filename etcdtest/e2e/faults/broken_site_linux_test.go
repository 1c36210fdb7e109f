package faults_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin"
	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// A role is that of a voter before it breaks. It is the index in breakage.margin.
type role int

const (
	asFollower role = iota
	asLeader
)

func (r role) String() string { return [...]string{"follower", "leader"}[r] }

// brokenSite has one broken voter, healthy voters, and a new host.
type brokenSite struct {
	*etcdtest.Cluster
	t             *testing.T
	broken, added *etcdtest.Server
	healthy       []*etcdtest.Server
	ids           map[*etcdtest.Server]cluster.ID
	access        etcdjoin.DialConfig
	writers       []*etcdtest.Writers
	endFault      func()
}

// newSite starts a cluster whose voters are still healthy. Its endpoints are those of all hosts.
func newSite(t *testing.T, voters int, options ...etcdtest.Option) *brokenSite {
	defaults := []etcdtest.Option{etcdtest.WithVersion(kit.NewestRelease), etcdtest.WithFsync(), etcdtest.WithArgs("--bcrypt-cost=4")}
	c := etcdtest.Start(t, voters, append(defaults, options...)...)
	b := &brokenSite{Cluster: c, t: t, added: c.NewServer("new"), ids: map[*etcdtest.Server]cluster.ID{}, endFault: func() {}}
	for _, s := range c.Servers() {
		b.ids[s] = kit.IDOf(s)
	}
	b.access = accessTo(c, append(c.Servers(), b.added)...)
	return b
}

// breakOneOfThree returns a new site after the fault.
func breakOneOfThree(t *testing.T, fault breakage, r role) *brokenSite {
	var options []etcdtest.Option
	if fault.needsLinks() {
		options = append(options, etcdtest.WithLinks())
	}
	b := newSite(t, 3, options...)
	b.breakVoter(fault, r)
	return b
}

// breakVoter causes the fault while clients write, and gives the other voters time to notice it.
func (b *brokenSite) breakVoter(fault breakage, r role) {
	b.broken = b.Leader()
	if r == asFollower {
		b.broken = kit.Followers(b.Cluster)[0]
	}
	b.healthy = slices.DeleteFunc(b.Servers(), func(s *etcdtest.Server) bool { return s == b.broken })
	b.writers = []*etcdtest.Writers{b.WritersEvery(1, 200*time.Millisecond), b.WritersTo(1, 100*time.Millisecond, b.healthy...)}
	time.Sleep(time.Second)
	b.t.Cleanup(b.stopBroken)
	fault.cause(b)
	time.Sleep(8 * time.Second)
}

func (b *brokenSite) stopBroken() {
	b.endFault()
	b.broken.Kill()
}

func (b *brokenSite) dial() cluster.Client { return dialWith(b.t, b.access) }

func (b *brokenSite) look() cluster.Snapshot {
	s, err := cluster.Look(kit.Within(b.t, time.Minute), b.dial())
	require.NoError(b.t, err)
	return s
}

func (b *brokenSite) healthyFollower() *etcdtest.Server {
	return b.healthy[slices.IndexFunc(b.healthy, func(s *etcdtest.Server) bool { return !leads(s) })]
}

func (b *brokenSite) remove(s *etcdtest.Server, limit time.Duration) error {
	return member.Remove(kit.Within(b.t, limit), b.dial(), b.ids[s], member.Config{Observe: kit.LogEvents(b.t)})
}

// joiner returns the joiner for the host of s. A stallTimeout of 0 is the default.
func (b *brokenSite) joiner(s *etcdtest.Server, stallTimeout time.Duration) *learner.LearnerJoiner {
	config := kit.Config(b.t, s)
	kit.OnDisk(s)(&config)
	config.StallTimeout = stallTimeout
	joiner, err := learner.NewJoiner(b.dial(), s.Name, config)
	require.NoError(b.t, err)
	return joiner
}

// timed makes a call, and logs its result for the table in bench/faults.md.
func (b *brokenSite) timed(name string, call func() error) error {
	began := time.Now()
	err := call()
	b.t.Logf("RESULT %s | %s | %.0f s | %v", b.t.Name(), name, time.Since(began).Seconds(), err)
	return err
}

// stopHint is the advice to stop the broken voter.
func (b *brokenSite) stopHint() string {
	return fmt.Sprintf("if voter %s keeps restarting and the others are healthy, stop its etcd", b.ids[b.broken])
}

// requireRemoved checks that the broken voter is removed, and that this many voters remain.
func (b *brokenSite) requireRemoved(voters int) {
	s := b.look() // the removed server is still an endpoint
	_, listed := s.ByID(b.ids[b.broken])
	require.False(b.t, listed)
	require.Len(b.t, s.Voters(), voters)
	require.Empty(b.t, s.Learners())
}

// checkWritesAndEnd checks that the cluster accepts writes during the fault, and has all acknowledged ones.
func (b *brokenSite) checkWritesAndEnd() {
	client := b.ClientFor(b.healthy...)
	assert.Eventually(b.t, func() bool {
		_, err := client.Put(kit.Within(b.t, 7*time.Second), "last", "")
		return err == nil
	}, time.Minute, 100*time.Millisecond, "writes have stopped")
	b.endFault()
	quorumNeedsBroken := slices.ContainsFunc(b.healthy, func(s *etcdtest.Server) bool { return !s.Running() })
	if !quorumNeedsBroken {
		b.broken.Kill()
	}
	for _, w := range b.writers {
		assert.Positive(b.t, kit.RequireNoLostWrite(b.t, w).Acknowledged)
	}
	for _, s := range b.Servers() {
		s.Kill()
	}
}
