package recovery_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/member"
)

// docs/procedures/changes.md states this. No client keeps the leases alive, so only a renewal can raise their remaining time.
func TestMoveLeaderRenewsAllLeases(t *testing.T) {
	const ttl, aged = 600, 595 // seconds
	c := kit.StartSlow(t, 3)
	ctx, cli := kit.Within(t, 3*time.Minute), c.Client()
	first, err := cli.Grant(ctx, ttl)
	require.NoError(t, err)
	second, err := cli.Grant(ctx, ttl)
	require.NoError(t, err)
	requireRemaining := func(holds func(seconds int64) bool) {
		t.Helper()
		require.EventuallyWithT(t, func(t *assert.CollectT) {
			for _, lease := range []clientv3.LeaseID{first.ID, second.ID} {
				left, err := cli.TimeToLive(ctx, lease)
				require.NoError(t, err)
				assert.True(t, holds(left.TTL), "%d s are left", left.TTL)
			}
		}, time.Minute, 100*time.Millisecond)
	}
	requireRemaining(func(seconds int64) bool { return seconds < aged })

	client := kit.NewPatientClient(c)
	t.Cleanup(client.Close)
	began := time.Now()
	_, err = member.MoveLeader(ctx, client, kit.IDOf(kit.Followers(c)[0]), member.Config{})
	require.NoError(t, err)

	// etcd rounds down. The upper bound excludes the unlimited time that a lease has on a follower.
	requireRemaining(func(seconds int64) bool {
		return seconds >= ttl-1-int64(time.Since(began).Seconds()) && seconds <= 2*ttl
	})
}
