package calls_test

import (
	"context"
	"crypto/x509"
	"errors"
	"regexp"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	etcdversion "go.etcd.io/etcd/api/v3/version"

	"github.com/etcdjoin/etcdjoin"
	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

// A site has three voters and a spare host.
type site struct {
	*testing.T
	ctx             context.Context
	etcd            *etcdtest.Cluster
	client          cluster.Client
	follower, spare *etcdtest.Server
	hasPassword     bool
}

func newSite(t *testing.T, options ...etcdtest.Option) *site {
	etcd := etcdtest.Start(t, 3, options...)
	return &site{t, kit.Within(t, time.Minute), etcd, kit.NewPatientClient(etcd), kit.Followers(etcd)[0], etcd.NewServer("new"), false}
}

func newSiteWithPassword(t *testing.T, options ...etcdtest.Option) *site {
	s := newSite(t, slices.Concat(options, []etcdtest.Option{etcdtest.WithTLS()})...)
	s.hasPassword = true
	s.enableAuth()
	return s
}

// enableAuth enables authentication, and gives the library a new client that logs in as root.
// That client depends on its password, because the name in its certificate is unknown to etcd.
func (s *site) enableAuth() {
	kit.RootClient(s.T, s.etcd, s.etcd.Servers()...).Close() // keeps the clients of etcdtest working
	own := s.etcd.IssueClient(func(*x509.Certificate) {})
	_, peer := s.etcd.Files()
	client, err := etcdjoin.Dial(etcdjoin.DialConfig{
		Endpoints: s.etcd.Endpoints(), Username: "root", Password: "secret of root", LoginLater: true,
		ClientTLS: etcdjoin.TLSFiles{TrustedCAFile: own.CA, CertFile: own.Cert, KeyFile: own.Key},
		PeerTLS:   etcdjoin.TLSFiles{TrustedCAFile: peer.CA, CertFile: peer.Cert, KeyFile: peer.Key},
	})
	require.NoError(s, err)
	s.Cleanup(client.Close)
	s.client = client
}

// trueWarning matches the warning of an even number of voters, and those that a busy machine can cause:
// a slow round trip or disk, a request that has timed out, an election, and a failed transfer of the leadership.
var trueWarning = regexp.MustCompile("a cluster of 4 voters|is overloaded|its disk may be slow|" +
	"deadline exceeded|timed out|has no leader|leadership could not be transferred")

// remoteConfig returns a Config without the hooks of a host. A false warning fails the test.
func (s *site) remoteConfig() member.Config {
	log := kit.LogEvents(s.T)
	return member.Config{ReadWithin: 2 * time.Second, Observe: func(e member.Event) {
		log(e)
		if e.Kind == member.OneWay || e.Kind == member.Warned && !trueWarning.MatchString(e.Text) {
			s.Errorf("false warning: %s", e.Text)
		}
	}}
}

func (s *site) config(host *etcdtest.Server) member.Config {
	config := s.remoteConfig()
	config.Start, config.MetricsURL, config.Rejoin = kit.StartHook(host), host.MetricsURL, true
	config.ServerVersion = version.MustParse(etcdversion.Version)
	kit.OnDisk(host)(&config)
	return config
}

func (s *site) joiner(host *etcdtest.Server) *learner.LearnerJoiner {
	joiner, err := learner.NewJoiner(s.client, host.Name, s.config(host))
	require.NoError(s, err)
	return joiner
}

func (s *site) succeeds(_ any, err error) {
	s.Helper()
	require.NoError(s, err)
}

func (s *site) join(host *etcdtest.Server) {
	_, err := s.joiner(host).Join(s.ctx, host.PeerURL)
	assert.NoError(s, err)
}

func (s *site) startLearner() cluster.ID {
	spec, err := s.joiner(s.spare).Add(s.ctx, s.spare.PeerURL)
	require.NoError(s, err)
	require.NoError(s, errors.Join(s.spare.Start(spec.InitialCluster), s.spare.WaitServing(s.ctx)))
	return spec.MemberID
}

func (s *site) replaceFollower(by *etcdtest.Server, want member.Order) {
	result, err := s.joiner(by).Replace(s.ctx, kit.IDOf(s.follower), by.PeerURL)
	require.NoError(s, err)
	assert.Equal(s, want, result.Order)
}

// onEachVoter calls do for all of the first voters at once.
func (s *site) onEachVoter(do func(*etcdtest.Server)) {
	var wg sync.WaitGroup
	for _, voter := range s.etcd.Servers() {
		wg.Go(func() { do(voter) })
	}
	wg.Wait()
}

func wipe(host *etcdtest.Server) {
	host.Kill()
	host.Wipe()
}
