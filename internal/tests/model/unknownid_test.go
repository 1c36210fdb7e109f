package model

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	"github.com/etcdjoin/etcdjoin/member"
)

// callsThatRemove returns the calls that remove the member with this ID.
func callsThatRemove(id cluster.ID) map[string]entryPoint {
	return map[string]entryPoint{
		"Remove": func(ctx context.Context, c program) error { return member.Remove(ctx, c.client, id, c.config) },
		"Leave":  func(ctx context.Context, c program) error { return member.Leave(ctx, c.client, id, c.config) },
		"Replace": func(ctx context.Context, c program) error {
			_, err := c.joiner.Replace(ctx, id, newURL)
			return err
		},
	}
}

func TestUnknownIDIsRefusedAndRemovedIDAcceptedIfOneRequestFails(t *testing.T) {
	level.Need(t, level.Medium)
	const removedID, unknownID = 3, 0x8e9e05c52164694d
	for id, want := range map[cluster.ID]error{removedID: nil, unknownID: member.ErrNoMember} {
		for _, op := range []clustertest.Op{clustertest.OpWho, clustertest.OpBarrier, clustertest.OpList} {
			for n := 1; n <= 6; n++ {
				t.Run(fmt.Sprint(id, " ", op, " ", n), func(t *testing.T) {
					forEntryPoints(t, callsThatRemove(id), func(t *testing.T, call entryPoint) {
						c := threeVoters()
						c.Removed(removedID)
						c.Fault(op, n, clustertest.Fault{Before: errors.New("connection reset")})
						require.ErrorIs(t, call(within(t, 5*time.Minute), newProgram(t, c, member.Config{Start: c.Start})), want)
						if want != nil {
							assert.Empty(t, c.Writes())
						}
					})
				})
			}
		}
	}
}
