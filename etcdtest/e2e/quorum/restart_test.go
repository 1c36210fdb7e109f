package quorum_test

import (
	"context"
	"crypto/x509"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/manifest"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

const closedPeerPort = "no other voter can connect to its peer port"

// A rollout restarts the servers of a cluster with own hooks. Its caller has no peer certificate.
type rollout struct {
	*etcdtest.Cluster
	t      *testing.T
	client cluster.Client
	stops  atomic.Int32
}

func newRollout(t *testing.T, voters int, options ...etcdtest.Option) *rollout {
	c := kit.StartSlow(t, voters, options...)
	client := cluster.NewClient(c.Client(), cluster.ClientConfig{})
	t.Cleanup(client.Close)
	return &rollout{Cluster: c, t: t, client: client}
}

func (r *rollout) restart(ctx context.Context, s *etcdtest.Server, flags []string, changes ...func(*member.Config)) error {
	config := member.Config{
		Start:   func(context.Context, member.StartSpec) error { return s.StartArgs("", flags...) },
		Stop:    func(context.Context) error { r.stops.Add(1); s.Stop(); return nil },
		DataDir: manifest.DataDir{Dir: s.Dir},
		Observe: kit.LogEvents(r.t),
	}
	for _, change := range changes {
		change(&config)
	}
	j, err := learner.NewJoiner(r.client, s.Name, config)
	if err == nil {
		_, err = j.Restart(ctx, s.PeerURL)
	}
	return err
}

// restartUnlessPortIsClosed cancels the call when it waits for another voter's peer port.
func (r *rollout) restartUnlessPortIsClosed(s *etcdtest.Server, flags []string) error {
	ctx, cancel := context.WithCancel(kit.Within(r.t, 2*time.Minute))
	defer cancel()
	return r.restart(ctx, s, flags, func(c *member.Config) {
		log := c.Observe
		c.Observe = func(e member.Event) {
			if log(e); strings.Contains(e.Text, closedPeerPort) {
				cancel()
			}
		}
	})
}

func failSoon(c *member.Config) { c.StallTimeout = 15 * time.Second }

func (r *rollout) onAllHosts(call func(*etcdtest.Server) error) error {
	errs := make([]error, len(r.Servers()))
	var calls sync.WaitGroup
	for i, s := range r.Servers() {
		calls.Go(func() { errs[i] = call(s) })
	}
	calls.Wait()
	return errors.Join(errs...)
}

func (r *rollout) listenElsewhere(s *etcdtest.Server) []string {
	return []string{"--listen-peer-urls=" + r.NewServer("unused-"+s.Name).PeerURL}
}

func (r *rollout) certificateOnlyForClients(*etcdtest.Server) []string {
	return r.IssuePeer(func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth} }).PeerFlags()
}

func TestRolloutThatClosesPeerPortsEndsAfterOneVoterAndCanBeRepaired(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]func(*rollout, *etcdtest.Server) []string{
		"listener":    (*rollout).listenElsewhere,
		"certificate": (*rollout).certificateOnlyForClients,
	} {
		for _, release := range kit.Repetitions(t, "3.4.13", "3.5.37", "3.6.18", kit.NewestRelease) {
			t.Run(name+" "+release, func(t *testing.T) {
				r := newRollout(t, 3, etcdtest.WithVersion(release), etcdtest.WithTLS())
				writers := r.WritersEvery(1, 50*time.Millisecond)
				first := r.Servers()[0]
				require.ErrorIs(t, r.restart(kit.Within(t, 2*time.Minute), first, fault(r, first), failSoon), member.ErrOneWay)
				for _, s := range r.Servers()[1:] {
					require.ErrorIs(t, r.restartUnlessPortIsClosed(s, fault(r, s)), context.Canceled)
				}
				require.EqualValues(t, 1, r.stops.Load())
				kit.RequireWritable(t, r.Cluster)

				require.NoError(t, r.onAllHosts(func(s *etcdtest.Server) error { return r.restart(kit.Within(t, 3*time.Minute), s, nil) }))
				assert.NotZero(t, kit.RequireNoLostWrite(t, writers).Acknowledged)
			})
		}
	}
}

// Without metrics, only the host itself can notice its closed port.
func TestRestartWarnsOnlyIfItHasClosedItsOwnPeerPort(t *testing.T) {
	r := newRollout(t, 3, kit.OnlyGRPC("http"))
	s := kit.Followers(r.Cluster)[0]
	for _, flags := range [][]string{nil, r.listenElsewhere(s)} {
		var warnings kit.Warnings
		require.NoError(t, r.restart(kit.Within(t, time.Minute), s, flags, warnings.Record))
		assert.Equal(t, flags != nil, strings.Contains(warnings.String(), "cannot connect to its own peer port"), warnings.String())
	}
}

// overtakenClient lets another voter restart between the first check of its caller and the lock.
type overtakenClient struct {
	*cluster.EtcdClient
	restart func()
	// firstContact holds the metrics in which a peer first showed that voter as connected; zero if none did.
	firstContact cluster.Metrics
	locked       time.Time
}

func (c *overtakenClient) LockRemovals(ctx context.Context, via cluster.Target, ttl time.Duration) error {
	c.restart()
	defer func() { c.locked = time.Now() }()
	return c.EtcdClient.LockRemovals(ctx, via, ttl)
}

// Metrics responds with firstContact for one of etcd's dial intervals after the lock. A test cannot hit that moment otherwise.
func (c *overtakenClient) Metrics(ctx context.Context, t cluster.Target) (cluster.Metrics, error) {
	if t.ID == c.firstContact.ServerID && time.Since(c.locked) < 100*time.Millisecond {
		return c.firstContact, nil
	}
	return c.EtcdClient.Metrics(ctx, t)
}

// Without its pause under the lock, Restart would read the metrics while the voter's own dial makes it look connected.
func TestRestartNoticesClosedPeerPortOfVoterThatHasJustStarted(t *testing.T) {
	r := newRollout(t, 3, kit.AsProcess)
	ctx, followers := kit.Within(t, time.Minute), kit.Followers(r.Cluster)
	fresh, own := followers[0], followers[1]
	client := &overtakenClient{EtcdClient: kit.NewPatientClient(r.Cluster)}
	state, err := cluster.Look(ctx, client)
	require.NoError(t, err)
	id := kit.IDOf(fresh)
	looksConnected := func() bool {
		for _, peer := range state.Members {
			if peer.ID == id {
				continue
			}
			if metrics, _ := client.EtcdClient.Metrics(ctx, peer.Target); metrics.Peers[id].Active {
				client.firstContact = metrics
				return true
			}
		}
		client.firstContact = cluster.Metrics{}
		return false
	}
	client.restart = sync.OnceFunc(func() {
		fresh.Stop()
		assert.Eventually(t, func() bool { return !looksConnected() }, time.Minute, 10*time.Millisecond)
		assert.NoError(t, fresh.StartArgs("", r.listenElsewhere(fresh)...))
		for wait := kit.Within(t, 4*time.Second); !looksConnected() && wait.Err() == nil; { // a busy machine misses that moment
			time.Sleep(time.Millisecond)
		}
		assert.NoError(t, fresh.WaitServing(ctx))
	})
	r.client = client
	require.ErrorIs(t, r.restartUnlessPortIsClosed(own, nil), context.Canceled)
	assert.Zero(t, r.stops.Load())
}

func TestRestartNamesReplacedCAAndPeerSettingsThatCutVoterOff(t *testing.T) {
	r := newRollout(t, 3, kit.AsProcess, etcdtest.WithTLS())
	ctx, s := kit.Within(t, 3*time.Minute), kit.Followers(r.Cluster)[0]

	r.client = cluster.NewClient(kit.Dial(t, clientv3.Config{Endpoints: r.Endpoints(), TLS: r.WrongTLS()}), cluster.ClientConfig{})
	assert.Regexp(t, "was not restarted.*Next: .*replaced the CA file", r.restart(ctx, s, nil, failSoon))

	// The new server trusts the wrong CA. It responds to the caller, which has a certificate of each CA, but no MetricsURL.
	both := r.PeerTLS()
	both.Certificates = append(both.Certificates, r.ClientTLS().Certificates...)
	r.client = cluster.NewClient(r.Client(), cluster.ClientConfig{PeerTLS: both})
	clientFiles, _ := r.Files()
	err := r.restart(ctx, s, []string{"--peer-trusted-ca-file=" + clientFiles.CA}, failSoon)
	require.NoError(t, ctx.Err())
	assert.Regexp(t, "Next: .*peer settings.*cancel the waiting calls", err)
}

func TestRestartWithOlderReleaseSucceedsAfterDowngradeThatItsHintNames(t *testing.T) {
	const older = "3.6.18"
	r := newRollout(t, 1, kit.AsProcess)
	ctx, s := kit.Within(t, 3*time.Minute), r.Servers()[0]
	awaitFormat := func(minor string) {
		require.Eventually(t, func() bool {
			format, _ := manifest.DataDir{Dir: s.Dir}.Format(ctx)
			return format.Oldest.SameMinor(version.MustParse(minor))
		}, time.Minute, 100*time.Millisecond)
	}
	downgrade := func(c *member.Config) {
		c.ServerVersion, c.AcceptNoMargin = version.MustParse(older), true
		c.Start = func(context.Context, member.StartSpec) error { s.UseVersion(older); return s.Start("") }
	}
	awaitFormat("3.7.0")
	assert.Regexp(t, "was not restarted.*Next: .*etcdctl downgrade enable 3.6,", r.restart(ctx, s, nil, downgrade))

	_, err := r.Client().Downgrade(ctx, clientv3.DowngradeEnable, "3.6")
	require.NoError(t, err)
	awaitFormat(older)
	require.NoError(t, r.restart(ctx, s, nil, downgrade))
}

func TestRestartBehindWrappedDataDirKeepsServerWhoseDatabaseIsDeleted(t *testing.T) {
	r := newRollout(t, 1, kit.AsProcess)
	ctx, s := kit.Within(t, 2*time.Minute), r.Servers()[0]
	wrapped := func(c *member.Config) { c.DataDir, c.AcceptNoMargin = struct{ member.DataDir }{c.DataDir}, true }
	require.NoError(t, r.restart(ctx, s, nil, wrapped))
	const value = "written before the deletion"
	_, err := r.Client().Put(ctx, "key", value)
	require.NoError(t, err)

	require.NoError(t, os.Remove(filepath.Join(s.Dir, "member", "snap", "db")))
	require.ErrorIs(t, r.restart(ctx, s, nil, wrapped), member.ErrDataDamaged)
	require.EqualValues(t, 1, r.stops.Load())

	snapshot, err := r.Client().Snapshot(ctx)
	require.NoError(t, err)
	defer snapshot.Close()
	saved, err := io.ReadAll(snapshot)
	require.NoError(t, err)
	assert.True(t, strings.Contains(string(saved), value), "the snapshot that the hint advises lacks the key")
}

func TestRestartFailsIfVoterAdvertisesAnotherClusterAndCanRepairThat(t *testing.T) {
	r := newRollout(t, 3, kit.AsProcess)
	other := etcdtest.Start(t, 1, kit.AsProcess)
	ctx, s := kit.Within(t, 3*time.Minute), kit.Followers(r.Cluster)[0]
	err := r.restart(ctx, s, []string{"--advertise-client-urls=" + other.Endpoints()[0]}, failSoon)
	require.ErrorIs(t, err, cluster.ErrWrongCluster)
	assert.ErrorContains(t, err, "keeps running")
	require.NoError(t, r.restart(ctx, s, nil))
}

func TestLearnerThatAdvertisesAnotherClusterIsNotPromoted(t *testing.T) {
	c := kit.StartSlow(t, 1, kit.AsProcess)
	other := etcdtest.Start(t, 1, kit.AsProcess)
	s := c.NewServer("new", etcdtest.WithClientURLs(func(string) []string { return other.Endpoints() }))
	_, err := kit.JoinLearner(t, kit.Within(t, 2*time.Minute), c, s, failSoon)
	require.ErrorIs(t, err, cluster.ErrWrongCluster)
	assert.True(t, kit.MemberOf(t, c, s).IsLearner)
}

func TestRestartOnAllHostsStopsOneVoterAtATimeDuringNOSPACE(t *testing.T) {
	r := newRollout(t, 3, kit.AsProcess)
	r.RaiseAlarm(r.Leader(), pb.AlarmType_NOSPACE)
	var down atomic.Int32
	count := aroundRestart(func() { assert.EqualValues(t, 1, down.Add(1), "stopped voters") }, func() { down.Add(-1) })
	require.NoError(t, r.onAllHosts(func(s *etcdtest.Server) error { return r.restart(kit.Within(t, 3*time.Minute), s, nil, count) }))
	assert.EqualValues(t, 3, r.stops.Load())
}

// aroundRestart calls afterStop when the old server has ended, and afterStart when the new one is launched.
func aroundRestart(afterStop, afterStart func()) func(*member.Config) {
	return func(c *member.Config) {
		stop, start := c.Stop, c.Start
		c.Stop = func(ctx context.Context) error { defer afterStop(); return stop(ctx) }
		c.Start = func(ctx context.Context, s member.StartSpec) error { defer afterStart(); return start(ctx, s) }
	}
}

func TestLeaderIsNeitherRestartedNorRemovedWhileItsFollowersCannotReachEachOther(t *testing.T) {
	r := newRollout(t, 3, etcdtest.WithLinks(), kit.LongElectionTimeout)
	leader, followers := r.Leader(), kit.Followers(r.Cluster)
	followers[0].Link().Cut(etcdtest.OnlyFrom(followers[1]))
	followers[1].Link().Cut(etcdtest.OnlyFrom(followers[0]))
	for _, s := range followers {
		require.Eventually(t, func() bool {
			connected, _ := s.Metric("etcd_network_active_peers")
			return connected == 1
		}, time.Minute, 100*time.Millisecond)
	}

	const apart = "report each other as disconnected"
	impatient := func(c *member.Config) { c.StallTimeout = 3 * time.Second }
	require.ErrorContains(t, r.restart(kit.Within(t, time.Minute), leader, nil, impatient), apart)
	err := member.Remove(kit.Within(t, time.Minute), r.client, kit.IDOf(leader), member.Config{StallTimeout: 3 * time.Second})
	require.ErrorContains(t, kit.RequireUnchangedError(t, err, member.ErrQuorumAtRisk), apart)
	assert.Zero(t, r.stops.Load())
	assert.Equal(t, leader.Name, r.Leader().Name)

	t.Log("a follower may need its restart or its removal for the repair")
	require.NoError(t, r.restart(kit.Within(t, time.Minute), followers[0], nil))
	require.NoError(t, member.Remove(kit.Within(t, time.Minute), r.client, kit.IDOf(followers[0]), member.Config{}))
}
