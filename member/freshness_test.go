package member_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/member"
)

// slowDisk is a data directory that calls before at each inspection.
type slowDisk struct {
	member.DataDir
	before func()
}

func (d slowDisk) Inspect(ctx context.Context) (cluster.DataInfo, error) {
	d.before()
	return d.DataDir.Inspect(ctx)
}

// slowParts lists code of the caller that can hold up every read.
var slowParts = map[string]func(c *member.Config, stall func()){
	"disk":   func(c *member.Config, stall func()) { c.DataDir = slowDisk{c.DataDir, stall} },
	"events": func(c *member.Config, stall func()) { c.Observe = func(member.Event) { stall() } },
}

// With one of three voters down, the quorum of four would need the new voter.
func TestVoterThatDiesDuringAnyOfManyStallsPreventsPromotion(t *testing.T) {
	for name, slowDown := range slowParts {
		for nth := 1; nth <= 20; nth++ {
			t.Run(fmt.Sprint(name, nth), func(t *testing.T) {
				withVoters(t, 3, func(t *testing.T, _ context.Context, fake *clustertest.Cluster) {
					stalls, killed := 0, false
					err := joinWithin(t, fake, 5*time.Minute, func(c *member.Config) {
						slowDown(c, func() {
							if stalls++; stalls == nth && fake.Count(clustertest.OpPromote) == 0 {
								fake.Kill(3)
								killed = true
							}
							time.Sleep(6 * time.Second)
						})
					})
					assert.Equal(t, killed, fake.Count(clustertest.OpPromote) == 0, err)
				})
			})
		}
	}
}

func TestJoinSucceedsIfEveryReadStalls(t *testing.T) {
	for name, slowDown := range slowParts {
		t.Run(name, func(t *testing.T) {
			withVoters(t, 5, func(t *testing.T, _ context.Context, fake *clustertest.Cluster) {
				assert.NoError(t, joinWithin(t, fake, 5*time.Minute, func(c *member.Config) {
					slowDown(c, func() { time.Sleep(6 * time.Second) })
				}))
			})
		})
	}
}
