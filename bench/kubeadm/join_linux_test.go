package kubeadm

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	phase "k8s.io/kubernetes/cmd/kubeadm/app/phases/etcd"
)

// expect asserts a condition for the library. For unchanged kubeadm it only logs the result.
func expect(t *testing.T, holds bool, what string) {
	t.Helper()
	t.Logf("%s: %t", what, holds)
	assert.True(t, holds || original, what)
}

func TestResetOfLeaderTransfersLeadership(t *testing.T) {
	t.Parallel()
	c := newCluster(t, options{})
	second, began := c.node(), time.Now()
	require.NoError(t, second.join())
	singleJoin.recordDuration(time.Since(began))
	require.NoError(t, c.node().join())
	require.NoError(t, second.join(), "the join must be repeatable, because a later phase can fail")
	require.Equal(t, "cp-1 voter, cp-2 voter, cp-3 voter", second.members())

	leader, follower := c.leaderAndFollower()
	writes := write(follower.client)
	err := leader.reset()
	time.Sleep(3 * time.Second) // long enough to include an election
	leaderReset.recordDuration(writes.stop())
	require.NoError(t, err)
	assert.NotContains(t, follower.members(), leader.name)
	assert.Equal(t, 2, strings.Count(follower.members(), "voter"))
	log, err := os.ReadFile(leader.log())
	require.NoError(t, err)
	expect(t, strings.Contains(string(log), "leadership transfer finished"), "leadership is transferred before the removal")
}

func TestJoinAndResetWorkWithSeparatePeerCA(t *testing.T) {
	t.Parallel()
	c := newCluster(t, options{separatePeerCA: true})
	first, second := c.nodes[0], c.node()
	require.NoError(t, second.join())
	require.Equal(t, "cp-1 voter, cp-2 voter", second.members())
	require.NoError(t, second.reset())
	require.Equal(t, "cp-1 voter", first.members())
}

func TestWrongCertificatesFailWithKubeadmErrorText(t *testing.T) {
	if original {
		t.Skip("unchanged kubeadm retries for two minutes")
	}
	t.Parallel()
	c := newCluster(t, options{separatePeerCA: true})
	err := phase.CheckLocalEtcdClusterStatus(c.api, filepath.Join(c.dir, "peer-pki"))
	require.ErrorContains(t, err, "error syncing endpoints with etcd")
}

func TestConcurrentJoinsFormClusterThatToleratesOneFailure(t *testing.T) {
	t.Parallel()
	c := newCluster(t, options{})
	joiners, began := []*node{c.node(), c.node()}, time.Now()
	var joins sync.WaitGroup
	for _, n := range joiners {
		n.restarts.Store(true) // etcd exits if it reads an outdated member list from a peer
		joins.Go(func() { assert.NoError(t, n.join()) })
	}
	joins.Wait()
	require.Equal(t, "cp-1 voter, cp-2 voter, cp-3 voter", c.nodes[0].members())
	concurrentJoins.recordDuration(time.Since(began))

	leader, follower := c.leaderAndFollower()
	follower.restarts.Store(false)
	follower.kill()
	began = time.Now()
	require.NoError(t, phase.CheckLocalEtcdClusterStatus(c.api, leader.cfg.CertificatesDir))
	healthCheck.recordDuration(time.Since(began))
}

func (c *cluster) leaderAndFollower() (leader, follower *node) {
	require.Eventually(c.t, func() bool {
		for i, n := range c.nodes {
			if status, err := n.client.Status(c.t.Context(), n.url()); err == nil && status.Leader == status.Header.MemberId {
				leader, follower = n, c.nodes[(i+1)%len(c.nodes)]
			}
		}
		return leader != nil
	}, time.Minute, 50*time.Millisecond, "waiting for a leader")
	return leader, follower
}

// proofAge is the maximum age of the learner's last response when it is promoted.
const proofAge = 250 * time.Millisecond

// The joining server dies after it has caught up. Promoting it to the second voter would cost the quorum.
// After the kubelet restarts the server, the same join must finish.
func TestLearnerThatDiesBeforePromotionCheckIsNotPromoted(t *testing.T) {
	t.Parallel()
	for range 10 {
		if killJoiner(t) {
			return
		}
	}
	t.Fatal("in every attempt, the promotion began before the joiner was killed")
}

// killJoiner makes one attempt. It is conclusive only if the joiner died before the check
// that precedes the promotion.
func killJoiner(t *testing.T) (conclusive bool) {
	c := newCluster(t, options{})
	first, joiner := c.nodes[0], c.node()
	ended := make(chan error, 1)
	go func() { ended <- joiner.join() }()
	for !strings.Contains(first.members(), joiner.name) || joiner.applied() < first.applied() {
		if len(ended) > 0 { // the join finished first
			require.NoError(t, <-ended)
			return false
		}
		time.Sleep(time.Millisecond)
	}
	died := time.Now()
	joiner.kill()
	early := strings.Contains(first.members(), joiner.name+" voter")
	time.Sleep(2 * time.Second)
	promoted := strings.Contains(first.members(), joiner.name+" voter")
	for _, line := range logged.with(joiner.ip, "etcdjoin: promoting") {
		early = early || line.at.Before(died.Add(proofAge))
	}
	if !early {
		expect(t, !promoted, "a dead joiner stays a learner")
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		_, err := first.client.Put(ctx, "k", "v")
		expect(t, err == nil, "the cluster accepts writes")
		role := map[bool]string{true: "promoted", false: "not promoted"}[promoted]
		writes := map[bool]string{true: "writes continue", false: "writes stop"}[err == nil]
		deadJoiner.record(role + ", " + writes)
	}
	t.Logf("the joiner died before the check: %t", !early)
	joiner.restarts.Store(true)
	require.NoError(t, <-ended)
	assert.Equal(t, "cp-1 voter, cp-2 voter", first.members())
	return !early
}

// members returns this node's member list, such as "cp-1 voter, cp-2 learner".
func (n *node) members() string {
	ctx, cancel := context.WithTimeout(n.t.Context(), 10*time.Second)
	defer cancel()
	list, err := n.client.MemberList(ctx, clientv3.WithSerializable())
	require.NoError(n.t, err)
	var all []string
	for _, m := range list.Members {
		role := " voter"
		if m.IsLearner {
			role = " learner"
		}
		all = append(all, m.Name+role)
	}
	slices.Sort(all)
	return strings.Join(all, ", ")
}

// writer writes continuously. It retries after 250 ms, because etcd drops a write during a
// leader change and lets the client wait for seven seconds.
type writer struct {
	end   chan struct{}
	ended sync.WaitGroup
	stall time.Duration // the longest time between two successful writes
}

func write(c *clientv3.Client) *writer {
	w := &writer{end: make(chan struct{})}
	w.ended.Go(func() {
		for last := time.Now(); ; time.Sleep(5 * time.Millisecond) {
			ctx, cancel := context.WithTimeout(context.Background(), 250*time.Millisecond)
			_, err := c.Put(ctx, "w", "v")
			cancel()
			w.stall = max(w.stall, time.Since(last))
			if err == nil {
				last = time.Now()
			}
			select {
			case <-w.end:
				return
			default:
			}
		}
	})
	return w
}

// stop ends the writes and returns the longest stall.
func (w *writer) stop() time.Duration {
	close(w.end)
	w.ended.Wait()
	return w.stall
}
