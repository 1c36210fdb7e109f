package facts_test

import (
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

// A voter has lost its data and founded a second cluster. etcd derives a founder's member ID from its peer
// URLs and the token, so both clusters list that ID.
func TestLeaveRefusesSameMemberIDInAnotherCluster(t *testing.T) {
	c := kit.StartSlow(t, 3, kit.LongElectionTimeout)
	s, cli := kit.Followers(c)[0], c.ClientFor(c.Leader())
	id, before := kit.IDOf(s), kit.MemberStrings(t, cli)
	s.Kill()
	s.Wipe()
	require.NoError(t, s.StartArgs(s.Name+"="+s.PeerURL, "--initial-cluster-state=new"))
	second := c.ClientFor(s)
	kit.RequireWritableWith(t, second)
	require.Equal(t, id, kit.IDOf(s))

	config := kit.Config(t, s)
	kit.OnDisk(s)(&config)
	err := member.Leave(kit.Within(t, time.Minute), cluster.NewClient(cli, cluster.ClientConfig{}), id, config)
	kit.RequireUnchangedError(t, err, cluster.ErrWrongCluster)
	assert.Equal(t, before, kit.MemberStrings(t, cli))
	require.True(t, s.Running())
	kit.RequireWritableWith(t, second)
}

func TestStepContinuesAfterMixedEndpointsAreCorrected(t *testing.T) {
	own, other := kit.StartSlow(t, 3, kit.LongElectionTimeout), etcdtest.Start(t, 1, etcdtest.WithVersion(kit.NewestRelease))
	leader, id, ctx := own.Leader(), kit.IDOf(kit.Followers(own)[0]), kit.Within(t, time.Minute)
	cli := own.ClientAt(other.Endpoints()[0], leader.ClientURL)
	client := cluster.NewClient(cli, cluster.ClientConfig{EndpointTimeout: 30 * time.Second})
	config := member.Config{Observe: kit.LogEvents(t)}
	var r member.StepResult
	var err error
	for range 8 { // the client alternates between its endpoints, so either cluster can respond first
		r, err = member.RemoveStep(ctx, client, id, config, r.Memory)
		kit.RequireUnchangedError(t, err, cluster.ErrWrongCluster)
		assert.Zero(t, r.Memory.Cluster, "a step must store no cluster ID while the endpoints disagree")
	}

	client = cluster.NewClient(own.ClientFor(leader), cluster.ClientConfig{})
	for r.Did != member.DoDone {
		time.Sleep(r.After)
		r, err = member.RemoveStep(ctx, client, id, config, r.Memory)
		require.NoError(t, err)
		require.NoError(t, ctx.Err())
	}
	assert.Len(t, kit.MemberStrings(t, own.ClientFor(leader)), 2)
	assert.Len(t, kit.MemberStrings(t, other.Client()), 1)
}

func TestPromoterIgnoresLearnerOfAnotherClusterAtItsEndpoint(t *testing.T) {
	own, other := kit.StartSlow(t, 1), etcdtest.Start(t, 1, etcdtest.WithVersion(kit.NewestRelease))
	ctx, cli := kit.Within(t, time.Minute), own.ClientFor(own.Servers()...)
	p, err := learner.NewPromoter(cluster.NewClient(cli, cluster.ClientConfig{}), 0, member.Config{ReadWithin: 2 * time.Second})
	require.NoError(t, err)
	_, err = p.Tend(ctx)
	require.NoError(t, err)

	standby := other.NewServer("standby")
	_, err = kit.JoinLearner(t, ctx, other, standby, func(c *member.Config) { c.ReturnAt = member.CaughtUp })
	require.NoError(t, err)
	cli.SetEndpoints(other.Endpoints()...)
	tended, err := p.Tend(ctx)
	require.NoError(t, err)
	assert.Empty(t, tended)
}
