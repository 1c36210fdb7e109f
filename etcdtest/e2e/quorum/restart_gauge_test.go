package quorum_test

// In these tests, the voters' gauge etcd_network_active_peers is wrong about a restarted voter.

import (
	"context"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// growBySnapshots returns a cluster whose voters have received a snapshot, except for the first.
func growBySnapshots(t *testing.T, release string, names []string, options ...etcdtest.Option) (*rollout, []*etcdtest.Server) {
	flags, index := kit.SnapshotSettings(release)
	r := newRollout(t, 1, append(options, etcdtest.WithVersion(release), flags)...)
	r.PutIndex(index)
	servers := []*etcdtest.Server{r.Leader()}
	for _, name := range names {
		s := r.NewServer(name)
		_, err := kit.JoinLearner(t, kit.Within(t, time.Minute), r.Cluster, s)
		require.NoError(t, err)
		servers = append(servers, s)
	}
	client := cluster.NewClient(r.ClientFor(servers...), cluster.ClientConfig{})
	t.Cleanup(client.Close)
	r.client = client
	return r, servers
}

func acceptOutage(c *member.Config) { c.AcceptNoMargin = true }

func TestClosedPeerPortReachesOnlyOneVoterOfClusterThatHasGrownBySnapshots(t *testing.T) {
	t.Parallel()
	for size, names := range map[string][]string{"two": {"second"}, "three": {"second", "third"}} {
		for _, release := range kit.Repetitions(t, "3.5.37", kit.NewestRelease) {
			t.Run(size+" "+release, func(t *testing.T) {
				r, servers := growBySnapshots(t, release, names)
				ctx := kit.Within(t, 4*time.Minute)
				require.ErrorIs(t, r.restart(ctx, servers[0], r.listenElsewhere(servers[0]), acceptOutage, failSoon), member.ErrOneWay)
				require.ErrorContains(t, r.restart(ctx, servers[1], r.listenElsewhere(servers[1]), acceptOutage, failSoon), closedPeerPort)
				require.EqualValues(t, 1, r.stops.Load())
				for _, s := range servers {
					require.NoError(t, r.restart(ctx, s, nil, acceptOutage))
				}
			})
		}
	}
}

// Only the calling program lacks a route to the founder's peer port.
func TestRestartSucceedsIfProgramReachesOnlySomePeerPorts(t *testing.T) {
	t.Parallel()
	for _, release := range kit.Repetitions(t, "3.5.37", kit.NewestRelease) {
		t.Run(release, func(t *testing.T) {
			r, servers := growBySnapshots(t, release, []string{"second", "third"})
			dial := func(ctx context.Context, network, address string) (net.Conn, error) {
				if servers[0].PeerURL == "http://"+address {
					return nil, &net.OpError{Op: "dial", Net: network, Err: syscall.EHOSTUNREACH}
				}
				return new(net.Dialer).DialContext(ctx, network, address)
			}
			client := cluster.NewClient(r.ClientFor(servers...), cluster.ClientConfig{Dialer: dial})
			t.Cleanup(client.Close)
			r.client = client
			ctx := kit.Within(t, 2*time.Minute)
			require.NoError(t, r.restart(ctx, servers[2], nil, failSoon), "the founder leads")
			require.NoError(t, r.restart(ctx, servers[0], nil, failSoon))
			require.NoError(t, r.restart(ctx, servers[2], nil, failSoon), "the founder follows")
		})
	}
}

// recordTexts also passes the events to the earlier observer.
func recordTexts(texts *strings.Builder) func(*member.Config) {
	return func(c *member.Config) {
		log := c.Observe
		c.Observe = func(e member.Event) { log(e); texts.WriteString(e.Text + "\n") }
	}
}

// etcd sends a stream's heartbeat after each third of --raft-read-timeout.
func TestLongRaftReadTimeoutIsNotTakenForClosedPeerPort(t *testing.T) {
	t.Parallel()
	const long = "--raft-read-timeout=60s"
	for name, before := range map[string]string{"cluster has it": long, "rollout sets it": "--raft-read-timeout=5s"} {
		t.Run(name, func(t *testing.T) {
			r, servers := growBySnapshots(t, kit.NewestRelease, []string{"second"}, etcdtest.WithArgs(before))
			writers := r.WritersEvery(1, 50*time.Millisecond)
			ctx := kit.Within(t, 4*time.Minute)
			var texts strings.Builder
			for _, s := range servers {
				require.NoError(t, r.restart(ctx, s, []string{long}, acceptOutage, recordTexts(&texts)))
			}
			assert.NotContains(t, texts.String(), closedPeerPort)
			kit.RequireNoLostWrite(t, writers)
		})
	}
}

func TestClosedPeerPortIsFoundDespiteLongRaftReadTimeout(t *testing.T) {
	r, servers := growBySnapshots(t, kit.NewestRelease, []string{"second"}, etcdtest.WithArgs("--raft-read-timeout=60s"))
	err := r.restart(kit.Within(t, 2*time.Minute), servers[0], r.listenElsewhere(servers[0]), acceptOutage, failSoon)
	require.ErrorIs(t, err, member.ErrOneWay)
}

// A lateTimeout forwards connections to a peer port. While it drops packets, new connections fail.
// The first one that carries a raft message instead of a stream hangs until fail is closed.
type lateTimeout struct {
	drops atomic.Bool
	hangs atomic.Bool
	fail  chan struct{}
}

func (p *lateTimeout) serve(l net.Listener, target string) {
	for {
		in, err := l.Accept()
		if err != nil {
			return
		}
		go p.forward(in, target)
	}
}

func (p *lateTimeout) forward(in net.Conn, target string) {
	defer in.Close()
	if p.drops.Load() {
		method := make([]byte, len("POST"))
		_, _ = io.ReadFull(in, method) // a failed read is no raft message either
		if string(method) == "POST" && !p.hangs.Swap(true) {
			<-p.fail
		}
		return
	}
	out, err := new(net.Dialer).DialContext(context.Background(), "tcp", target)
	if err != nil {
		return
	}
	go func() { defer out.Close(); _, _ = io.Copy(out, in) }()
	_, _ = io.Copy(in, out)
}

// The leader has sent a message while the address dropped packets, and that request fails after the new streams have opened.
func TestRestartOfOneOfTwoVotersSucceedsIfLateTimeoutMarksItAsDisconnected(t *testing.T) {
	t.Parallel()
	for _, release := range kit.Repetitions(t, "3.4.13", "3.5.37", "3.6.18", kit.NewestRelease) {
		t.Run(release, func(t *testing.T) {
			r := newRollout(t, 1, etcdtest.WithVersion(release))
			ctx, leader := kit.Within(t, 3*time.Minute), r.Leader()
			l, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
			require.NoError(t, err)
			defer l.Close()
			url, address := "http://"+l.Addr().String(), &lateTimeout{fail: make(chan struct{})}
			s := r.NewServer("second", etcdtest.WithPeerURLs(func(string) []string { return []string{url} }))
			go address.serve(l, strings.TrimPrefix(s.PeerURL, "http://"))
			connected := func() bool {
				metrics, _ := r.client.Metrics(ctx, cluster.Target{ID: kit.IDOf(leader), MetricsURL: leader.MetricsURL})
				return metrics.Peers[kit.IDOf(s)].Active
			}
			config := kit.Config(t, s)
			kit.OnDisk(s)(&config)
			acceptOutage(&config)
			joiner, err := learner.NewJoiner(r.client, s.Name, config)
			require.NoError(t, err)
			_, err = joiner.Join(ctx, url)
			require.NoError(t, err)

			aroundRestart(func() {
				assert.Eventually(t, address.hangs.Load, time.Minute, 10*time.Millisecond)
			}, func() {
				address.drops.Store(false)
				assert.NoError(t, s.WaitServing(ctx))
				time.Sleep(time.Second) // the leader dials its streams every 100 ms
				close(address.fail)
				time.Sleep(time.Second)
			})(&config)
			stop := config.Stop
			config.Stop = func(ctx context.Context) error { address.drops.Store(true); return stop(ctx) }
			joiner, err = learner.NewJoiner(r.client, s.Name, config)
			require.NoError(t, err)
			_, err = joiner.Restart(ctx, url)
			require.NoError(t, err)
			if connected() { // on a busy machine, the request times out before the streams open
				t.Skip("the leader has not marked the voter as disconnected")
			}
			kit.RequireWritable(t, r.Cluster)
		})
	}
}
