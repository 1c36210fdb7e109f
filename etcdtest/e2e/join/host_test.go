package join_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/member"
)

// withEachJoiner runs a subtest for each join method. The voter accepts the risk of a second member.
func withEachJoiner(t *testing.T, test func(*testing.T, kit.JoinMethod)) {
	t.Parallel()
	t.Run("learner", func(t *testing.T) { test(t, kit.AsLearner) })
	t.Run("voter", func(t *testing.T) {
		test(t, func(c cluster.Client, name string, config member.Config) (member.Joiner, error) {
			config.AcceptNoMargin = true
			return kit.AsVoter(c, name, config)
		})
	})
}

// joinHost joins s with the hooks that docs/hosts.md recommends.
func joinHost(t *testing.T, method kit.JoinMethod, etcd *clientv3.Client, s *etcdtest.Server, changes ...func(*member.Config)) error {
	client := cluster.NewClient(etcd, cluster.ClientConfig{})
	defer client.Close()
	return joinHostWith(t, method, client, s, changes...)
}

func joinHostWith(t *testing.T, method kit.JoinMethod, client cluster.Client, s *etcdtest.Server, changes ...func(*member.Config)) error {
	config := kit.Config(t, s)
	config.StallTimeout = 40 * time.Second
	kit.OnDisk(s)(&config)
	for _, change := range changes {
		change(&config)
	}
	joiner, err := method(client, s.Name, config)
	if err == nil {
		_, err = joiner.Join(kit.Within(t, time.Minute), strings.Join(s.PeerURLs(), ","))
	}
	return err
}

func requireVoters(t *testing.T, etcd *clientv3.Client, want int) {
	t.Helper()
	kit.RequireWritableWith(t, etcd)
	list, err := etcd.MemberList(kit.Within(t, time.Minute))
	require.NoError(t, err)
	require.Len(t, list.Members, want)
	for _, m := range list.Members {
		require.False(t, m.IsLearner, m.Name)
		require.NotEmpty(t, m.Name)
	}
}
