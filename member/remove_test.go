package member_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

func peerURL(n cluster.ID) string { return "http://10.0.0." + n.String() + ":2380" }

// withVoters runs test in virtual time on a cluster with the voters 1 to n.
func withVoters(t *testing.T, n cluster.ID, test func(*testing.T, context.Context, *clustertest.Cluster)) {
	synctest.Test(t, func(t *testing.T) {
		var urls []string
		for id := range n {
			urls = append(urls, peerURL(id+1))
		}
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		test(t, ctx, clustertest.New(urls...))
	})
}

// removals are the calls that remove the member with an ID.
var removals = map[string]func(context.Context, cluster.Client, cluster.ID, member.Config) error{
	"Remove": member.Remove,
	"Leave":  member.Leave,
	"RemoveStep": func(ctx context.Context, client cluster.Client, id cluster.ID, config member.Config) (err error) {
		for r := (member.StepResult{}); err == nil && r.Did != member.DoDone; time.Sleep(r.After) {
			r, err = member.RemoveStep(ctx, client, id, config, r.Memory)
		}
		return err
	},
	"Abort": func(ctx context.Context, client cluster.Client, id cluster.ID, config member.Config) error {
		config.AlsoVoter = true
		j, err := learner.NewJoiner(client, "m"+id.String(), config)
		if err != nil {
			return err
		}
		return j.Abort(ctx, peerURL(id))
	},
}

func TestRemovalOfLearnerEndsAtStallTimeoutIfOnlyLeaderCannotList(t *testing.T) {
	for name, remove := range removals {
		withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
			id := fake.AddRaw(cluster.Member{PeerURLs: []string{peerURL(4)}, Learner: true})
			time.Sleep(time.Second)
			fake.LagApply(fake.Leader(), 50)
			fake.Put(100)
			require.EqualValues(t, "NoList", member.ReasonOf(remove(ctx, fake, id, member.Config{StallTimeout: 20 * time.Second})), name)
			assert.NoError(t, ctx.Err(), name)
		})
	}
}
