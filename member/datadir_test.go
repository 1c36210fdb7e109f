package member_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/member"
)

// overtakenData runs a function right after each read, as if a busy machine had paused the reader.
type overtakenData struct {
	member.DataDir
	afterRead func()
}

func (d overtakenData) Inspect(ctx context.Context) (cluster.DataInfo, error) {
	defer d.afterRead()
	return d.DataDir.Inspect(ctx)
}

func TestStepWarnsOfEmptyDataDirOnlyIfItIsEmptyAfterCatchUp(t *testing.T) {
	for dirOf, warns := range map[string]bool{newPeerURL: false, peerURL(8): true} {
		withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
			events, starts := eventTexts{}, make(chan member.StartSpec, 1)
			joiner := joinerAt(t, fake, joinerName, newPeerURL, func(c *member.Config) {
				c.Observe, c.Exited = events.observe, nil
				c.Start = func(_ context.Context, spec member.StartSpec) error { starts <- spec; return nil }
				c.DataDir = overtakenData{fake.Host(dirOf), func() {
					if len(starts) > 0 {
						assert.NoError(t, fake.Host(newPeerURL).Start(ctx, <-starts))
						time.Sleep(time.Second)
					}
				}}
			})
			err := stepsUntilEnd(t, joiner)
			assert.Equal(t, warns, strings.Contains(events.warnings(), "the data directory is empty"), events.warnings())
			if !warns {
				require.NoError(t, err)
			}
		})
	}
}
