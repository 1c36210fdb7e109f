package model

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/member"
)

// onLoopback returns three voters that advertise 127.0.0.1, for a caller on the host of one of them.
func onLoopback(host cluster.ID) *clustertest.Cluster {
	const local = "http://127.0.0.1:2379"
	c := threeVoters()
	for _, m := range c.Members() {
		c.SetClientURLs(m.ID, local)
	}
	c.Route(local, host)
	c.OwnEndpoints(local)
	return c
}

func removalsOf(id cluster.ID) map[string]entryPoint {
	return map[string]entryPoint{
		"Remove": func(ctx context.Context, p program) error { return member.Remove(ctx, p.client, id, p.config) },
		"Leave":  func(ctx context.Context, p program) error { return member.Leave(ctx, p.client, id, p.config) },
		"RemoveStep": func(ctx context.Context, p program) error {
			return stepUntilDone(func(m member.Memory) (member.StepResult, error) {
				return member.RemoveStep(ctx, p.client, id, p.config, m)
			})
		},
	}
}

// The removed server has the only client port that its host can reach.
func TestRemovalOfOwnMemberIsConfirmedIfClientURLsAreLoopback(t *testing.T) {
	for fault, f := range map[string]clustertest.Fault{
		"no fault":           {},
		"the server stops":   {After: rpctypes.ErrStopped},
		"lost response":      {HangAfter: true},
		"lost request":       {Hang: true},
		"refused":            {Before: rpctypes.ErrUnhealthy},
		"without any effect": {Idle: true},
		"delivered twice":    {Duplicate: true},
	} {
		for role, id := range map[string]cluster.ID{"leader": 1, "follower": 3} {
			t.Run(fmt.Sprint(fault, "/", role), func(t *testing.T) {
				forEntryPoints(t, removalsOf(id), func(t *testing.T, remove entryPoint) {
					c := onLoopback(id)
					c.FaultNext(clustertest.OpRemove, f)
					isListed := func() bool { _, listed := c.Member(id); return listed }
					stop := func(context.Context, member.StartSpec) error {
						assert.False(t, isListed(), "a server is stopped only after its removal")
						return nil
					}
					require.NoError(t, remove(within(t, 30*time.Second), program{client: c, config: member.Config{StopMember: stop}}))
					assert.False(t, isListed())
					assert.Empty(t, c.QuorumTaken())
				})
			})
		}
	}
}

// The request is lost, and then the host's own server dies.
func TestUnreachableOwnMemberIsNotTakenForRemovedIfClientURLsAreLoopback(t *testing.T) {
	for fault, f := range map[string]clustertest.Fault{"lost request": {Hang: true}, "without any effect": {Idle: true}} {
		t.Run(fault, func(t *testing.T) {
			forEntryPoints(t, removalsOf(3), func(t *testing.T, remove entryPoint) {
				c := onLoopback(3)
				f.OnCall = func() { time.AfterFunc(0, func() { c.Silent(3, true) }) }
				c.FaultAll(clustertest.OpRemove, f)
				require.Error(t, remove(within(t, time.Minute), program{client: c}))
				assert.Len(t, c.Members(), 3)
			})
		})
	}
}
