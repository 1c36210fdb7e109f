package join_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// docs/procedures/changes.md describes this case.
func TestStandbyAtItsQuotaRaisesAlarmAgainUntilItIsRemoved(t *testing.T) {
	c := kit.StartSlow(t, 1, etcdtest.WithQuota(4<<20))
	ctx, etcd, standby := kit.Within(t, time.Minute), c.Client(), c.NewServer("standby")
	result, err := kit.JoinLearner(t, ctx, c, standby, func(config *member.Config) { config.ReturnAt = member.CaughtUp })
	require.NoError(t, err)
	require.NoError(t, standby.WaitServing(ctx))
	c.FillQuota()
	deleted, err := etcd.Delete(ctx, "", clientv3.WithPrefix())
	require.NoError(t, err)
	_, err = etcd.Compact(ctx, deleted.Header.Revision, clientv3.WithCompactPhysical())
	require.NoError(t, err)
	_, err = etcd.Defragment(ctx, c.Endpoints()[0])
	require.NoError(t, err)
	_, err = c.ClientFor(standby).Defragment(ctx, standby.ClientURL)
	require.ErrorContains(t, err, "not supported for learner")

	c.ClearAlarms()
	require.Eventually(t, func() bool {
		_, err := etcd.Put(ctx, "key", strings.Repeat("x", 1<<20))
		return errors.Is(err, rpctypes.ErrNoSpace)
	}, time.Minute, 500*time.Millisecond)
	require.Len(t, c.Alarms(), 1)
	require.EqualValues(t, result.Member.ID, c.Alarms()[0].MemberID)

	joiner, err := learner.NewJoiner(kit.NewClient(c), "next", member.Config{})
	require.NoError(t, err)
	plan, _ := joiner.Plan(ctx, c.NewServer("next").PeerURL)
	assert.Contains(t, strings.Join(plan.Warnings, "\n"), "remove it or raise its quota")
	require.NoError(t, member.Remove(ctx, kit.NewClient(c), result.Member.ID, member.Config{}))
	kit.RequireWritable(t, c)
}
