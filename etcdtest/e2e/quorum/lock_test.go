package quorum_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/member"
)

// lockWatcher counts the requests that find the lock taken, and calls beforeRemove before each removal.
type lockWatcher struct {
	cluster.Client
	beforeRemove func()
	foundTaken   int
}

func (c *lockWatcher) LockRemovals(ctx context.Context, via cluster.Target, ttl time.Duration) error {
	err := c.Client.LockRemovals(ctx, via, ttl)
	if errors.Is(err, rpctypes.ErrLeaseExist) {
		c.foundTaken++
	}
	return err
}

func (c *lockWatcher) Remove(ctx context.Context, via cluster.Target, id cluster.ID) error {
	c.beforeRemove()
	return c.Client.Remove(ctx, via, id)
}

func TestRemovalOfLeaderReleasesLockAfterTransfer(t *testing.T) {
	c := kit.StartSlow(t, 3, kit.LongElectionTimeout)
	client := &lockWatcher{Client: cluster.NewClient(c.Client(), cluster.ClientConfig{}), beforeRemove: func() {}}
	require.NoError(t, member.Remove(kit.Within(t, 2*time.Minute), client, kit.IDOf(c.Leader()), member.Config{}))
	assert.Zero(t, client.foundTaken)
}

func TestRemovalReleasesLockIfLeaderDiesBeforeRequest(t *testing.T) {
	c := kit.StartSlow(t, 5)
	leader, follower := c.Leader(), kit.Followers(c)[0]
	client := &lockWatcher{Client: cluster.NewClient(c.Client(), cluster.ClientConfig{}), beforeRemove: sync.OnceFunc(leader.Kill)}
	require.NoError(t, member.Remove(kit.Within(t, 2*time.Minute), client, kit.IDOf(follower), member.Config{}))
	assert.Zero(t, client.foundTaken)
}
