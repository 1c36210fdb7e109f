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

// etcd 3.4 can run beside 3.5 during an upgrade, and afterwards with --next-cluster-version-compatible.
func TestRestartAcceptsReturnFrom35To34(t *testing.T) {
	for _, others := range []string{"3.4.37", "3.5.37"} {
		withRollout(t, others, 3, func(t *testing.T, r *rollout) {
			r.SetVersion(0, others)
			r.SetVersion(2, "3.5.37")
			r.change = func(id cluster.ID, c *member.Config) { r.install("3.4.37", id, c) }
			assert.NoError(t, r.restart(t.Context(), 2))
		})
	}
}

func TestRestartWarnsOfPermissionsAndPasswordsOnlyIfItMixesAffectedReleases(t *testing.T) {
	for _, c := range []struct {
		running, declared      string
		permissions, passwords bool
	}{
		{"3.6.10", "3.7.5", true, false}, {"3.6.10", "3.6.18", true, false}, {"3.6.10", "3.6.10-0", false, false}, {"3.6.11", "3.7.5", false, false},
		{"3.4.37", "3.5.37", true, true}, {"3.4.45", "3.5.37", false, true}, {"3.4.44", "3.4.45", false, false}, {"3.5.35", "3.5.37", false, false},
	} {
		withRollout(t, c.running+" to "+c.declared, 3, func(t *testing.T, r *rollout) {
			r.SetVersion(0, c.running)
			events := eventTexts{}
			r.change = func(id cluster.ID, config *member.Config) {
				r.install(c.declared, id, config)
				config.Observe = events.observe
			}
			require.NoError(t, r.restart(t.Context(), 2))
			assert.Equal(t, c.permissions, strings.Contains(events.warnings(), "missing permission"))
			assert.Equal(t, c.passwords, strings.Contains(events.warnings(), "empty password"))
		})
	}
}

func TestRestartFailsIfVoterAdvertisesAnotherClusterAndCanRepairThat(t *testing.T) {
	withRollout(t, "", 3, func(t *testing.T, r *rollout) {
		r.Stranger("http://192.0.2.77:2380")
		r.beforeStart(func(id cluster.ID) { r.SetClientURLs(id, "http://192.0.2.77:2379") })
		err := r.restart(timeLimit(t, 2*time.Minute), 2)
		require.ErrorIs(t, err, cluster.ErrWrongCluster)
		assert.NotErrorIs(t, err, context.DeadlineExceeded)
		assert.Regexp(t, "192.0.2.77:2379.*keeps running. Next: correct its --advertise-client-urls", err)

		r.beforeStart(func(id cluster.ID) { // etcd's first attempt to publish the URLs can get lost
			time.AfterFunc(8*time.Second, func() { r.SetClientURLs(id, "http://192.0.2.2:2379") })
		})
		require.NoError(t, r.restart(t.Context(), 2))
		assert.EqualValues(t, 2, r.starts.Load())
	})
}

func TestJoinAtBootAcceptsVoterThatAdvertisesAnotherCluster(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		fake.Stranger("http://10.0.0.77:2380")
		fake.SetClientURLs(3, "http://10.0.0.77:2379")
		fake.Kill(3)
		require.NoError(t, errorOf(joinerAt(t, fake, "m3", peerURL(3)).Join(ctx, peerURL(3))))
		assert.Len(t, fake.LiveVoters(), 3)
	})
}
