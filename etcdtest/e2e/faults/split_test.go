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
	"github.com/etcdjoin/etcdjoin/member"
)

// accessTo returns the settings for a client of these servers.
func accessTo(c *etcdtest.Cluster, servers ...*etcdtest.Server) (access etcdjoin.DialConfig) {
	client, peer := c.Files()
	access.ClientTLS = etcdjoin.TLSFiles{TrustedCAFile: client.CA, CertFile: client.Cert, KeyFile: client.Key}
	access.PeerTLS = etcdjoin.TLSFiles{TrustedCAFile: peer.CA, CertFile: peer.Cert, KeyFile: peer.Key}
	for _, s := range servers {
		access.Endpoints = append(access.Endpoints, s.ClientURL)
	}
	return access
}

func dialWith(t *testing.T, access etcdjoin.DialConfig) cluster.Client {
	client, err := etcdjoin.Dial(access)
	require.NoError(t, err)
	t.Cleanup(client.Close)
	return client
}

func leads(s *etcdtest.Server) bool {
	isLeader, _ := s.Metric("etcd_server_is_leader")
	return isLeader == 1
}

// raiseTerm causes three elections.
func raiseTerm(t *testing.T, c *etcdtest.Cluster, voters []*etcdtest.Server) {
	for range 3 {
		leader := voters[max(0, slices.IndexFunc(voters, leads))]
		leader.Stop()
		require.NoError(t, leader.Start(""))
		kit.RequireWritableWith(t, c.ClientFor(leader))
	}
}

// assertSplit reads the cluster several times, because the result must not depend on the server that responds first.
func assertSplit(t *testing.T, access etcdjoin.DialConfig) {
	for range 3 {
		_, err := cluster.Look(kit.Within(t, time.Minute), dialWith(t, access))
		assert.ErrorIs(t, err, cluster.ErrDiverged)
	}
}

// secondClusters start a cluster with the IDs of the founder.
var secondClusters = map[string]func(founder, second *etcdtest.Server) error{
	"twin": func(founder, second *etcdtest.Server) error {
		return second.StartArgs("second="+founder.PeerURL, "--initial-advertise-peer-urls="+founder.PeerURL, "--initial-cluster-state=new")
	},
	"forced copy": func(founder, second *etcdtest.Server) error {
		second.CopyData(founder)
		return second.StartArgs("second="+second.PeerURL, "--force-new-cluster")
	},
}

// The status of the second cluster resembles that of a server that has missed an election.
func TestSecondClusterWithEarlierTermIsReportedAsSplit(t *testing.T) {
	t.Parallel()
	for name, start := range secondClusters {
		for _, size := range []int{1, 3} {
			t.Run(fmt.Sprint(name, " of ", size), func(t *testing.T) {
				c := kit.StartSlow(t, 1)
				voters, second := c.Servers(), c.NewServer("second")
				for len(voters) < size {
					s := c.NewServer(fmt.Sprint("joined-", len(voters)))
					_, err := kit.JoinLearner(t, kit.Within(t, time.Minute), c, s)
					require.NoError(t, err)
					voters = append(voters, s)
				}
				require.NoError(t, start(voters[0], second))
				kit.RequireWritableWith(t, c.ClientFor(second))
				raiseTerm(t, c, voters)
				if size > 1 && leads(voters[0]) { // the two clusters must report different leaders
					_, err := member.MoveLeader(kit.Within(t, time.Minute), kit.NewClient(c), 0, member.Config{})
					require.NoError(t, err)
				}
				assertSplit(t, accessTo(c, append(voters, second)...))
			})
		}
	}
}

// A server waits with a request until it has applied the raft index in its token. So a token of the first cluster
// can make the second look hung. Releases that need a login for the status have a limit in docs/reference/limits.md.
func TestForcedCopyWithPasswordIsReportedAsSplit(t *testing.T) {
	t.Parallel()
	for _, release := range []string{"3.4.13", "3.5.16"} {
		t.Run(release, func(t *testing.T) {
			c := kit.StartSlow(t, 3, etcdtest.WithVersion(release), etcdtest.WithTLS(), etcdtest.WithArgs("--bcrypt-cost=4"))
			kit.RootClient(t, c, c.Servers()...)
			original, second := c.Servers()[0], c.NewServer("second")
			kit.WaitForRead(t, c, original)
			original.Stop()
			require.NoError(t, secondClusters["forced copy"](original, second))
			kit.RequireWritableWith(t, c.ClientFor(second))
			raiseTerm(t, c, c.Servers()[1:])
			for range 20 {
				kit.RequireWritable(t, c)
			}
			access := accessTo(c, c.Servers()[1], c.Servers()[2], second)
			access.Username, access.Password = "root", "secret of root"
			assertSplit(t, access)
		})
	}
}

// On 3.6, the library looks for ghosts in the leader's raft configuration. That of the forced member lacks the other voters.
func TestForcedMemberIsReportedAsSplitAndNotAsGhosts(t *testing.T) {
	t.Parallel()
	for name, laterTerm := range map[string]bool{"later term": true, "earlier term": false} {
		t.Run(name, func(t *testing.T) {
			c := kit.StartSlow(t, 3, etcdtest.WithVersion("3.6.18"), etcdtest.WithLinks())
			forced := kit.Followers(c)[0]
			others := slices.DeleteFunc(c.Servers(), func(s *etcdtest.Server) bool { return s == forced })
			forced.Kill()
			forced.Link().Cut() // the other voters would exit after its response that they were removed
			require.NoError(t, forced.StartArgs("", "--force-new-cluster"))
			kit.RequireWritableWith(t, c.ClientFor(forced))
			if !laterTerm {
				raiseTerm(t, c, others)
			}
			s, err := cluster.Look(kit.Within(t, time.Minute), dialWith(t, accessTo(c, others...)))
			assert.ErrorIs(t, err, cluster.ErrDiverged)
			assert.Empty(t, s.Ghosts())
		})
	}
}
