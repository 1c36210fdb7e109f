package hosts

import (
	"context"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/member"
)

// joinTimeout is the timeout for a join. It allows for a busy machine.
const joinTimeout = 5 * time.Minute

// oneVoter starts a real cluster with one voter. It returns a client, a server that can join, and
// the hooks for that server. The examples that depend most on etcd's behaviour use it.
func oneVoter(t *testing.T, options ...etcdtest.ServerOption) (cluster.Client, *etcdtest.Server, member.Config) {
	t.Parallel()
	c := etcdtest.Start(t, 1, etcdtest.WithVersion("3.7.5"))
	client := cluster.NewClient(c.Client(), cluster.ClientConfig{})
	t.Cleanup(client.Close)
	s := c.NewServer("second", options...)
	var started atomic.Uint64
	return client, s, member.Config{
		Start: func(_ context.Context, spec member.StartSpec) error {
			started.Store(uint64(spec.MemberID))
			return s.Start(spec.InitialCluster)
		},
		StopMember: func(_ context.Context, spec member.StartSpec) error {
			if started.Load() == uint64(spec.MemberID) {
				s.Stop()
			}
			return nil
		},
	}
}

// awaitPromotion runs a Promoter until the member of s is promoted and serves clients.
func awaitPromotion(t *testing.T, client cluster.Client, s *etcdtest.Server) {
	t.Helper()
	ctx, stop := context.WithCancel(within(t, joinTimeout))
	promoted := func(e member.Event) {
		if e.Kind == member.Served && e.Member.Name == s.Name {
			stop()
		}
	}
	require.ErrorIs(t, Server{Etcd: client}.Tend(ctx, promoted), context.Canceled, "timed out before the member served clients")
}

func TestTwoPhasesJoinsAndResetsOnRealEtcd(t *testing.T) {
	client, s, host := oneVoter(t)
	p := TwoPhases{Etcd: client, Name: s.Name, PeerURL: s.PeerURL, Host: host}
	ctx := within(t, joinTimeout)
	require.NoError(t, p.Prepare(ctx))
	r, err := p.Finish(ctx)
	require.NoError(t, err)
	assert.Equal(t, 2, r.Voters)
	require.NoError(t, p.Reset(ctx))
	assert.False(t, s.Running())
}

func TestPromoterPromotesLearnerAddedByServerStartOnRealEtcd(t *testing.T) {
	client, s, host := oneVoter(t)
	server := Server{Etcd: client, Name: s.Name, PeerURL: s.PeerURL, Host: host}
	require.NoError(t, server.Start(within(t, joinTimeout)))
	awaitPromotion(t, client, s)
}

// Both members advertise the first member's client URL, as if all advertised 127.0.0.1.
func TestJoinAPIAddsMemberOnRealEtcd(t *testing.T) {
	var first string
	client, s, host := oneVoter(t, etcdtest.WithClientURLs(func(string) []string { return []string{first} }))
	seen, err := cluster.Look(t.Context(), client)
	require.NoError(t, err)
	first = seen.Members[0].ClientURLs[0]

	api := httptest.NewServer(JoinAPI{Etcd: client})
	defer api.Close()
	start, err := Newcomer{s.Name, s.PeerURL}.Ask(within(t, joinTimeout), api.URL)
	require.NoError(t, err)
	require.NoError(t, host.Start(t.Context(), start))
	awaitPromotion(t, client, s)
	_, err = Newcomer{"m=3", s.PeerURL}.Ask(t.Context(), api.URL)
	require.ErrorContains(t, err, "400 Bad Request")
}

func TestReconcilerJoinsAndRemovesMemberOnRealEtcd(t *testing.T) {
	client, s, host := oneVoter(t)
	r := Reconciler{Etcd: client, Pod: func(EtcdMember) member.Config { return host }}
	o := &EtcdMember{Name: s.Name, PeerURL: s.PeerURL}
	reconcileUntilIdle(t, r, o)
	assert.True(t, o.Status.Ready.Status)
	o.Deleted = true
	reconcileUntilIdle(t, r, o)
	assert.True(t, o.Status.Ready.Status)
	assert.False(t, s.Running())
}
