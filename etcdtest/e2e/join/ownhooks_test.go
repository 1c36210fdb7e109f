package join_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/member"
)

const (
	readyLine = "ready to serve client requests"
	// stallingIndex is the size of a log from which a new server of etcd 3.6 or 3.7 needs one more entry to become ready.
	stallingIndex = 6000
)

// The hook behaves like "systemctl start" with Type=notify. Its server starts after the first empty log entry.
func TestStartHookThatAwaitsReadinessJoinsIdleClusterBySnapshot(t *testing.T) {
	t.Parallel()
	kit.SkipUnlessAllVersions(t)
	for _, release := range kit.Repetitions("3.6.18", "3.7.5") {
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			c := etcdtest.Start(t, 1, etcdtest.WithVersion(release))
			c.PutIndex(stallingIndex)
			s := c.NewServer("new")
			nudged, signal := context.WithCancel(t.Context())
			defer signal()
			start := func(ctx context.Context, spec member.StartSpec) error {
				<-nudged.Done()
				if err := s.Start(spec.InitialCluster); err != nil {
					return err
				}
				_, err := s.WaitLog(ctx, readyLine)
				return err
			}
			_, err := kit.JoinLearner(t, kit.Within(t, time.Minute), c, s,
				kit.OnEvent(member.Nudged, func(member.Event) { signal() }), func(c *member.Config) { c.Start = start })
			require.NoError(t, err)
		})
	}
}

// One certificate is valid for both ports. The new server exits at its first start, because the voter is briefly
// unreachable, and a supervisor starts it again. That exit closes a connection right after its TLS handshake.
func TestJoinWithOneCertificateSurvivesFailedFirstStart(t *testing.T) {
	t.Parallel()
	kit.SkipUnlessAllVersions(t)
	c := etcdtest.Start(t, 0, etcdtest.WithVersion("3.7.5"), etcdtest.WithTLS(), etcdtest.WithLinks())
	first, second := c.NewServer("first"), c.NewServer("second")
	_, files := c.Files()
	require.NoError(t, first.StartArgs("first="+first.PeerURL, append(files.ClientFlags(), "--initial-cluster-state=new")...))
	_, err := first.WaitLog(t.Context(), "serving client traffic")
	require.NoError(t, err)

	var supervisor sync.WaitGroup
	defer supervisor.Wait()
	start := func(_ context.Context, s member.StartSpec) error {
		first.Link().Drop()
		supervisor.Go(func() {
			assert.NoError(t, second.StartArgs(s.InitialCluster, files.ClientFlags()...))
			<-second.Exited()
			first.Link().Heal()
			assert.NoError(t, second.StartArgs(s.InitialCluster, files.ClientFlags()...))
		})
		return nil
	}
	both := c.PeerTLS()
	etcd := kit.Dial(t, clientv3.Config{Endpoints: []string{first.ClientURL}, TLS: both})
	client := cluster.NewClient(etcd, cluster.ClientConfig{ClientTLS: both, PeerTLS: both})
	_, err = kit.JoinWith(t, kit.Within(t, time.Minute), kit.AsLearner, client, second, func(c *member.Config) { c.Start = start })
	require.NoError(t, err)
}
