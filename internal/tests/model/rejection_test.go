package model

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/classify"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/member"
)

// joiningEntryPoints returns the entry points that add and start the member themselves.
func joiningEntryPoints() map[string]entryPoint {
	all := allEntryPoints()
	return map[string]entryPoint{"Join": all["Join"], "Replace": all["Replace"], "Step": all["Step"], "Step with deadline": all["Step with deadline"]}
}

// The host has a copy of the disk of voter 2, or that voter has moved to it.
func TestMovedMemberIsStartedOnlyIfClusterDoesNotRejectItsHost(t *testing.T) {
	level.Need(t, level.Medium)
	var (
		refused   = errors.New("http://d:2379: dial tcp d:2379: connect: connection refused")
		untrusted = errors.New("https://a:2379: x509: certificate signed by unknown authority")
		alert     = errors.New("https://a:2379: remote error: tls: certificate required")
	)
	for name, tc := range map[string]struct {
		listErr error
		refusal error // nil if the server must be started
	}{
		"rejected certificate": {classify.Each(refused, alert), cluster.ErrTLS},
		"wrong CA file":        {classify.Each(refused, untrusted, untrusted), cluster.ErrTLS},
		"missing password":     {classify.Each(refused, rpctypes.ErrUserEmpty), cluster.ErrDenied},
		"missing scheme":       {classify.ErrNeedsTLS, cluster.ErrEndpoint},
		"power cut":            {classify.Each(refused, refused), nil},
		"stale endpoint":       {classify.Each(refused, refused, untrusted), nil},
	} {
		t.Run(name, func(t *testing.T) {
			forEntryPoints(t, joiningEntryPoints(), func(t *testing.T, call entryPoint) {
				c := threeVoters()
				c.Host(newURL).SetData(clustertest.ClusterID, 2)
				for _, op := range []clustertest.Op{clustertest.OpList, clustertest.OpListAt, clustertest.OpEndpoints} {
					c.Deny(op, tc.listErr)
				}
				started := false
				config := member.Config{DataDir: c.Host(newURL), UpdateAddress: true, StallTimeout: 10 * time.Second}
				config.Start = func(context.Context, member.StartSpec) error {
					started = true
					return nil
				}
				err := call(within(t, time.Minute), newProgram(t, c, config))
				require.ErrorIs(t, err, cmp.Or(tc.refusal, cluster.ErrUnreachable))
				assert.Equal(t, tc.refusal == nil, started)
			})
		})
	}
}

func TestReplaceRemovesUnreachableLeaderFirstOnlyAfterItHasFailed(t *testing.T) {
	level.Need(t, level.Medium)
	for _, failed := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := threeVoters()
			c.SetLeader(3)
			c.Hide(3, true)
			if failed {
				c.Kill(3)
			}
			err := entryPoints["Replace"](within(t, time.Hour), newProgram(t, c, member.Config{Start: c.Start}))
			isListed := slices.ContainsFunc(c.Members(), func(m cluster.Member) bool { return m.ID == 3 })
			assert.Equal(t, failed, err == nil, err)
			assert.Equal(t, failed, !isListed)
		})
	}
}
