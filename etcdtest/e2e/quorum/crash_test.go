package quorum_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/etcdjoin/etcdjoin/etcdtest"
	"github.com/etcdjoin/etcdjoin/etcdtest/e2e/internal/kit"
	"github.com/etcdjoin/etcdjoin/internal/pace"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

// The voter is killed soon after each start, and its unit has RestartSec=5.
func TestReplaceRemovesVoterInCrashLoop(t *testing.T) {
	c := kit.StartSlow(t, 3, kit.LongElectionTimeout)
	old, s := kit.Followers(c)[0], c.NewServer("new")
	id := kit.IDOf(old)
	joiner, err := learner.NewJoiner(kit.NewClient(c), s.Name, kit.Config(t, s))
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(kit.Within(t, 2*time.Minute))
	var crashes sync.WaitGroup
	defer crashes.Wait()
	defer cancel()
	old.Kill()
	crashes.Go(func() {
		for pace.Sleep(ctx, 5*time.Second) {
			_ = old.Start("") // fails after the removal
			pace.Sleep(ctx, 3*time.Second)
			old.Kill()
		}
	})
	_, err = joiner.Replace(ctx, id, s.PeerURL)
	require.NoError(t, err)
	assert.Nil(t, kit.MemberOf(t, c, old))
	kit.RequireWritableWith(t, c.ClientFor(s))
}

// During the alarm, the removal has no lock whose release would be the next entry.
func TestLastVoterSurvivesCrashAfterRemovalDuringNOSPACE(t *testing.T) {
	c := kit.StartSlow(t, 2, etcdtest.WithVersion("3.5.37"), etcdtest.WithFsync())
	last, removed := c.Leader(), kit.Followers(c)[0]
	c.RaiseAlarm(last, pb.AlarmType_NOSPACE)
	require.NoError(t, member.Remove(kit.Within(t, time.Minute), kit.NewClient(c), kit.IDOf(removed), member.Config{}))
	removed.Kill()
	last.Kill()
	require.NoError(t, last.Start(""))
	require.NoError(t, last.WaitServing(kit.Within(t, time.Minute)))
}
