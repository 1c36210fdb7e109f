package quorum_test

import (
	"context"
	"crypto/x509"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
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
		for _, release := range kit.Repetitions("3.4.13", "3.5.37", "3.6.18", kit.NewestRelease) {
			t.Run(name+" "+release, func(t *testing.T) {
				r := newRollout(t, 3, etcdtest.WithVersion(release), etcdtest.WithTLS())
				writers := r.WritersEvery(1, 50*time.Millisecond)
				for i, want := range []error{nil, context.Canceled, context.Canceled} {
					s := r.Servers()[i]
					require.ErrorIs(t, r.restartUnlessPortIsClosed(s, fault(r, s)), want)
				}
				require.EqualValues(t, 1, r.stops.Load())
				kit.RequireWritable(t, r.Cluster)

				require.NoError(t, r.onAllHosts(func(s *etcdtest.Server) error { return r.restart(kit.Within(t, 3*time.Minute), s, nil) }))
				assert.NotZero(t, kit.RequireNoLostWrite(t, writers).Acknowledged)
			})
		}
	}
}

// overtakenClient lets another voter restart between the first check of its caller and the lock.
type overtakenClient struct {
	*cluster.EtcdClient
	other   *etcdtest.Server
	restart func()
}

func (c overtakenClient) LockRemovals(ctx context.Context, via cluster.Target, ttl time.Duration) error {
	defer c.restart()
	return c.EtcdClient.LockRemovals(ctx, via, ttl)
}

// List waits until the other voter serves, so that only its peer port can prevent the stop.
func (c overtakenClient) List(ctx context.Context, from ...cluster.Target) (cluster.List, error) {
	_ = c.other.WaitServing(ctx) // the request fails too
	return c.EtcdClient.List(ctx, from...)
}

// Without its pause under the lock, Restart would read the metrics while the voter's own dial makes it look connected.
func TestRestartNoticesClosedPeerPortOfVoterThatHasJustStarted(t *testing.T) {
	r := newRollout(t, 3, kit.AsProcess)
	followers := kit.Followers(r.Cluster)
	fresh, own := followers[0], followers[1]
	id, peers := kit.IDOf(fresh).String(), []*etcdtest.Server{r.Leader(), own}
	showsConnection := func(peer *etcdtest.Server) bool {
		active, _ := peer.Metric("etcd_network_active_peers", "Remote", id)
		return active > 0
	}
	r.client = overtakenClient{kit.NewPatientClient(r.Cluster), fresh, sync.OnceFunc(func() {
		fresh.Stop()
		assert.Eventually(t, func() bool { return !slices.ContainsFunc(peers, showsConnection) }, time.Minute, 10*time.Millisecond)
		assert.NoError(t, fresh.StartArgs("", r.listenElsewhere(fresh)...))
		for wait := kit.Within(t, 5*time.Second); !slices.ContainsFunc(peers, showsConnection) && wait.Err() == nil; { // a busy machine misses that moment
			time.Sleep(time.Millisecond)
		}
	})}
	require.ErrorIs(t, r.restartUnlessPortIsClosed(own, nil), context.Canceled)
	assert.Zero(t, r.stops.Load())
}

func TestRestartNamesReplacedCAAndPeerSettingsThatCutVoterOff(t *testing.T) {
	r := newRollout(t, 3, kit.AsProcess, etcdtest.WithTLS())
	ctx, s := kit.Within(t, 3*time.Minute), kit.Followers(r.Cluster)[0]
	soon := func(c *member.Config) { c.StallTimeout = 10 * time.Second }

	r.client = cluster.NewClient(kit.Dial(t, clientv3.Config{Endpoints: r.Endpoints(), TLS: r.WrongTLS()}), cluster.ClientConfig{})
	assert.Regexp(t, "was not restarted.*Next: .*replaced the CA file", r.restart(ctx, s, nil, soon))

	// The new server trusts the wrong CA. It responds to the caller, which has a certificate of each CA, but no MetricsURL.
	both := r.PeerTLS()
	both.Certificates = append(both.Certificates, r.ClientTLS().Certificates...)
	r.client = cluster.NewClient(r.Client(), cluster.ClientConfig{PeerTLS: both})
	clientFiles, _ := r.Files()
	err := r.restart(ctx, s, []string{"--peer-trusted-ca-file=" + clientFiles.CA}, soon)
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
