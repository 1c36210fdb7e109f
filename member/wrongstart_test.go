package member_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

type joinCall func(context.Context, *learner.LearnerJoiner) error

// withEachJoin runs test on five voters, for each call that starts a new member at newPeerURL.
func withEachJoin(t *testing.T, test func(*testing.T, *clustertest.Cluster, func(...func(*member.Config)) error)) {
	for name, call := range map[string]joinCall{
		"Join": func(ctx context.Context, j *learner.LearnerJoiner) error {
			_, err := j.Join(ctx, newPeerURL)
			return err
		},
		"Replace": func(ctx context.Context, j *learner.LearnerJoiner) error {
			_, err := j.Replace(ctx, 5, newPeerURL)
			return err
		},
		"Step": func(ctx context.Context, j *learner.LearnerJoiner) (err error) {
			for r := (member.StepResult{}); err == nil && r.Did != member.DoDone; time.Sleep(r.After) {
				r, err = j.Step(ctx, newPeerURL, r.Memory)
			}
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			withVoters(t, 5, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
				test(t, fake, func(change ...func(*member.Config)) error {
					return call(ctx, joinerAt(t, fake, "new", newPeerURL, change...))
				})
			})
		})
	}
}

// wrongStarts is a host with Rejoin whose first starts write the data of an unlisted member.
type wrongStarts struct {
	host     *clustertest.Host
	left     int
	archives int
}

func (w *wrongStarts) configure(c *member.Config) {
	c.Rejoin = true
	c.Start = func(ctx context.Context, spec member.StartSpec) error {
		if w.left == 0 {
			return w.host.Start(ctx, spec)
		}
		w.left--
		w.host.SetData(spec.ClusterID, 0xbad)
		return nil
	}
	c.Observe = func(e member.Event) {
		if e.Kind == member.Archived {
			w.archives++
		}
	}
}

func TestRejoinStartsServerAgainAfterStoppingIt(t *testing.T) {
	withEachJoin(t, func(t *testing.T, fake *clustertest.Cluster, join func(...func(*member.Config)) error) {
		starts := &wrongStarts{host: fake.Host(newPeerURL), left: 1}
		require.NoError(t, join(starts.configure))
		assert.Equal(t, 1, starts.archives)
	})
}

func TestRejoinFailsAfterOneArchiveIfEveryStartTakesWrongID(t *testing.T) {
	withEachJoin(t, func(t *testing.T, fake *clustertest.Cluster, join func(...func(*member.Config)) error) {
		starts := &wrongStarts{host: fake.Host(newPeerURL), left: 10}
		err := join(starts.configure)
		assert.ErrorContains(t, err, "took a wrong ID")
		assert.False(t, member.Retryable(err))
		assert.Equal(t, 1, starts.archives)

		starts.left = 0
		assert.NoError(t, join(starts.configure))
	})
}

func TestJoinNamesCutOffVoterIfServerTakesWrongID(t *testing.T) {
	withEachJoin(t, func(t *testing.T, fake *clustertest.Cluster, join func(...func(*member.Config)) error) {
		fake.CutPeer(2)
		time.Sleep(10 * time.Second)
		starts := &wrongStarts{host: fake.Host(newPeerURL), left: 10}
		err := join(starts.configure, func(c *member.Config) {
			c.Exited = func(context.Context) *cluster.ExitError {
				return &cluster.ExitError{Code: 1, Output: "the member has been permanently removed from the cluster", Ended: time.Now()}
			}
		})
		require.ErrorContains(t, err, "reconnect or stop voter 2 ")
		assert.False(t, member.Retryable(err), "each retry would add an archive")
		assert.NotContains(t, err.Error(), "Config.Rejoin")
	})
}

func TestJoinNamesClusterStateOnlyIfItsOwnStartFoundedCluster(t *testing.T) {
	withEachJoin(t, func(t *testing.T, fake *clustertest.Cluster, join func(...func(*member.Config)) error) {
		const otherCluster cluster.ID = 0xc2
		assert.ErrorContains(t, join(func(c *member.Config) {
			c.Start = func(context.Context, member.StartSpec) error {
				fake.Host(newPeerURL).SetData(otherCluster, 0xbad)
				return nil
			}
		}), "--initial-cluster-state=existing")
		assert.ErrorContains(t, join(), "check the endpoints")
	})
}
