package model

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/classify"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestRejectedLoginCallsStartOnlyIfMemberIsDown(t *testing.T) {
	level.Need(t, level.Medium)
	const downEndpoint = "http://down:2379"
	entries := joiningEntryPoints()
	entries["Step without Memory"] = func(ctx context.Context, c program) error {
		return stepUntilDone(func(member.Memory) (member.StepResult, error) {
			did, err := c.joiner.Step(ctx, newURL, member.Memory{})
			assert.NotContains(t, did.Text, "no endpoint responds")
			return did, err
		})
	}
	for name, rejection := range map[string]error{"password": rpctypes.ErrAuthFailed, "token": classify.ErrTokenUnusable} {
		for _, down := range []bool{false, true} {
			t.Run(fmt.Sprint(name, "/down=", down), func(t *testing.T) {
				forEntryPoints(t, entries, func(t *testing.T, call entryPoint) {
					c := threeVoters()
					config := member.Config{Start: c.Start, DataDir: c.Host(newURL)}
					require.NoError(t, entryPoints["Join"](within(t, time.Minute), newProgram(t, c, config)))
					if down {
						c.Kill(newID)
					}
					for _, op := range []clustertest.Op{clustertest.OpList, clustertest.OpListAt} {
						c.Deny(op, classify.Each(errors.New(downEndpoint+": connection refused"), rejection))
					}
					started := false
					config.Start = func(ctx context.Context, spec member.StartSpec) error {
						started = true
						assert.True(t, hostfile.Of[hostfile.StartCall](ctx).ClusterUnreadable)
						return c.Start(ctx, spec)
					}
					err := call(within(t, time.Minute), newProgram(t, c, config))
					require.ErrorIs(t, err, cluster.ErrDenied)
					assert.Equal(t, down, started)
					assert.Equal(t, 1, strings.Count(err.Error(), downEndpoint), err)
				})
			})
		}
	}
}
