package join_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// The client has no certificate for the peer ports, and the servers must report their cluster ID before the login.
func TestExpiredTokenIsRenewedAtTLSClientPortOfSeenMember(t *testing.T) {
	kit.SkipUnlessAllVersions(t)
	t.Parallel()
	for _, release := range []string{"3.4.13", "3.5.37", "3.6.17", "3.7.4"} {
		t.Run(release, func(t *testing.T) {
			c := etcdtest.Start(t, 3, etcdtest.WithVersion(release), etcdtest.WithSchemes("https", "https"), etcdtest.WithArgs("--auth-token-ttl=3", "--bcrypt-cost=4"))
			kit.EnableAuth(t, c)
			endpoint, ctx := c.Servers()[0], kit.Within(t, 2*time.Minute)
			client := rootClientOf(t, clientv3.Config{Endpoints: []string{endpoint.ClientURL}, TLS: c.ClientTLS()})
			_, err := client.List(ctx, cluster.Target{})
			require.NoError(t, err)
			old, other := cluster.ID(endpoint.MemberID()), c.Servers()[1]
			via := cluster.Target{Member: cluster.Member{ID: cluster.ID(other.MemberID()), ClientURLs: []string{other.ClientURL}}}
			endpoint.Kill()
			time.Sleep(6 * time.Second)
			require.EventuallyWithT(t, func(t *assert.CollectT) {
				assert.NoError(t, client.Update(ctx, via, old, endpoint.PeerURLs())) // needs the root role in every release
			}, time.Minute, time.Second)
		})
	}
}
