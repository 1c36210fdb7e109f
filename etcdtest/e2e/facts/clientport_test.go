package facts_test

import (
	"context"
	"crypto/x509"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/member"
)

// Of three healthy voters we reach one by its client port, as through a firewall or a
// balancer, and all by their peer ports: the quorum is there, and the join goes on.
func TestVotersWhoseClientPortsAreClosedToUsCount(t *testing.T) {
	t.Parallel()
	closed := etcdtest.WithClientURLs(func(string) []string {
		l := etcdtest.NewLink(t, "")
		l.Refuse()
		return []string{"http://" + l.Addr()}
	})
	c := etcdtest.Start(t, 3, etcdtest.WithVersion("3.7.4"), etcdtest.ForVoter(1, closed), etcdtest.ForVoter(2, closed))
	client := cluster.NewClient(c.ClientFor(c.Servers()[2]), cluster.ClientConfig{})
	t.Cleanup(client.Close)
	_, err := kit.JoinBy(t, kit.Within(t, time.Minute), kit.TheLearnersWay, client, c.NewServer("fourth"))
	require.NoError(t, err)
}

// The certificate of the joiner's client port has run out: it votes, and the hint is about
// certificates, not about firewalls.
func TestAJoinerWhoseClientCertificateHasRunOut(t *testing.T) {
	t.Parallel()
	kit.NotInEveryRun(t)
	c := etcdtest.Start(t, 1, etcdtest.WithVersion("3.7.4"), etcdtest.WithTLS())
	s := c.NewServer("joiner")
	old := c.IssueClient(func(x *x509.Certificate) { x.NotAfter = time.Now().Add(-time.Minute) })
	_, err := kit.JoinLearner(t, kit.Within(t, 15*time.Second), c, s, func(cfg *member.Config) {
		cfg.Start = func(_ context.Context, spec member.StartSpec) error {
			return s.StartArgs(spec.InitialCluster, "--cert-file="+old.Cert, "--key-file="+old.Key)
		}
	})
	var e *member.JoinError
	require.ErrorAs(t, err, &e)
	assert.Contains(t, e.Hint, "check the dates of the server's certificate")
}
