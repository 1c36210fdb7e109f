package member_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestLearnerThatOnlyKeepsPaceWithWritesStallsWithoutReportOfNoProgress(t *testing.T) {
	for name, call := range map[string]func(*testing.T, *learner.LearnerJoiner) error{
		"Join": func(t *testing.T, j *learner.LearnerJoiner) error { return errorOf(j.Join(t.Context(), newPeerURL)) },
		"Step": stepsUntilEnd,
	} {
		t.Run(name, func(t *testing.T) {
			withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
				fake.Put(10_000)
				fake.ApplyRate(4, 100)
				go func() {
					for tick := time.Tick(100 * time.Millisecond); ctx.Err() == nil; {
						select {
						case <-tick:
							fake.Put(10)
						case <-ctx.Done():
						}
					}
				}()
				events := eventTexts{}
				err := call(t, joinerAt(t, fake, joinerName, newPeerURL, func(c *member.Config) {
					c.MetricsURL, c.Observe = "http://10.0.0.9:2381", events.observe
				}))
				require.ErrorIs(t, err, member.ErrStalled)
				assert.ErrorContains(t, err, "not gaining on the leader for 1m")
				for _, kind := range []member.Kind{member.Progressed, member.Waiting} {
					texts := strings.Join(events[kind], "\n")
					assert.Contains(t, texts, "not gaining on the leader")
					assert.NotContains(t, texts, "no progress")
				}
			})
		})
	}
}
