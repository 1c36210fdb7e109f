package member_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/member"
)

const fourVotersWarning = "a cluster of 4 voters tolerates 1 failure, the same as 3 voters; add one more member"

type hostJoin func(t *testing.T, ctx context.Context, fake *clustertest.Cluster, host cluster.ID, change func(*member.Config)) error

// hostJoins are the calls with which a host joins.
var hostJoins = map[string]hostJoin{
	"Join": func(t *testing.T, ctx context.Context, fake *clustertest.Cluster, host cluster.ID, change func(*member.Config)) error {
		return errorOf(joinerAt(t, fake, "m"+host.String(), peerURL(host), change).Join(ctx, peerURL(host)))
	},
	"Step": func(t *testing.T, ctx context.Context, fake *clustertest.Cluster, host cluster.ID, change func(*member.Config)) (err error) {
		joiner := joinerAt(t, fake, "m"+host.String(), peerURL(host), change)
		for did := (member.StepResult{}); err == nil && did.Did != member.DoDone; time.Sleep(did.After) {
			did, err = joiner.Step(ctx, peerURL(host), did.Memory)
		}
		return err
	},
}

func joinAsVoter(_ *testing.T, ctx context.Context, fake *clustertest.Cluster, host cluster.ID, change func(*member.Config)) error {
	config := member.Config{Start: fake.Start}
	change(&config)
	joiner, err := member.NewVotingJoiner(fake, "m"+host.String(), config)
	if err != nil {
		return err
	}
	return errorOf(joiner.Join(ctx, peerURL(host)))
}

// growToFive lets the missing hosts begin their joins some time apart, and returns the warnings of all of them.
func growToFive(t *testing.T, ctx context.Context, fake *clustertest.Cluster, join hostJoin, apart time.Duration) []string {
	var warnings [6][]string
	var wg sync.WaitGroup
	for host := cluster.ID(len(fake.LiveVoters()) + 1); host <= 5; host++ {
		wg.Go(func() { assert.NoError(t, join(t, ctx, fake, host, collectWarnings(&warnings[host]))) })
		time.Sleep(apart)
	}
	wg.Wait()
	require.Len(t, fake.LiveVoters(), 5)
	return slices.Concat(warnings[:]...)
}

func TestGrowthToFiveVotersWarnsOnlyOnHostOfFourthVoter(t *testing.T) {
	for _, tc := range []struct {
		name   string
		join   hostJoin
		voters cluster.ID
	}{
		{"Join", hostJoins["Join"], 1}, {"Join", hostJoins["Join"], 3},
		{"Step", hostJoins["Step"], 1}, {"Step", hostJoins["Step"], 3},
		{"VotingJoiner", joinAsVoter, 3},
	} {
		for _, apart := range []time.Duration{0, 60 * time.Millisecond, 120 * time.Millisecond, time.Minute} {
			t.Run(fmt.Sprintf("%s from %d voters, %s apart", tc.name, tc.voters, apart), func(t *testing.T) {
				withVoters(t, tc.voters, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
					time.Sleep(10 * time.Second)
					assert.Equal(t, []string{fourVotersWarning}, growToFive(t, ctx, fake, tc.join, apart))
				})
			})
		}
	}
}

// withSilentFourth runs a test in which the client port of each new member opens 7 seconds after its start. The fourth
// member is listed already, with the ID that etcd would give it.
func withSilentFourth(t *testing.T, name string, test func(*testing.T, context.Context, *clustertest.Cluster, cluster.ID)) {
	t.Run(name, func(t *testing.T) {
		withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
			fake.SetVersion(0, "3.7.5")
			fake.SnapshotJoin(true)
			fake.Put(1000)
			time.Sleep(10 * time.Second)
			test(t, ctx, fake, fake.AddRaw(learnerAddedAt(4, time.Now())))
		})
	})
}

func TestJoinDoesNotWarnOfMemberWhoseClientPortHasYetToOpen(t *testing.T) {
	for name, join := range hostJoins {
		for _, apart := range []time.Duration{0, 150 * time.Millisecond, 3 * time.Second} {
			withSilentFourth(t, fmt.Sprint(name, "/", apart), func(t *testing.T, ctx context.Context, fake *clustertest.Cluster, _ cluster.ID) {
				assert.Equal(t, []string{fourVotersWarning}, growToFive(t, ctx, fake, join, apart))
			})
		}
	}
}

func TestJoinWarnsOfNewVoterWhoseClientPortStaysSilent(t *testing.T) {
	for name, join := range hostJoins {
		withSilentFourth(t, name, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster, fourth cluster.ID) {
			require.NoError(t, join(t, ctx, fake, 4, func(*member.Config) {}))
			fake.Silent(fourth, true)
			time.Sleep(20 * time.Second)
			events := eventTexts{}
			require.NoError(t, join(t, ctx, fake, 5, func(c *member.Config) { c.Observe = events.observe }))
			assert.Contains(t, events.warnings(), "cannot reach member m4 at its client URLs")
		})
	}
}

func TestJoinWarnsOfSilentClientPortOfOtherVoterUnlessBothMayBeBooting(t *testing.T) {
	for _, boots := range []bool{true, false} {
		withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
			fake.Silent(2, true)
			if boots {
				fake.Kill(1)
				fake.Kill(3)
			}
			var warnings []string
			_, err := joinerAt(t, fake, "m3", peerURL(3), collectWarnings(&warnings)).Join(ctx, peerURL(3))
			require.NoError(t, err)
			assert.Equal(t, !boots, strings.Contains(fmt.Sprint(warnings), "cannot reach member m2"), warnings)
		})
	}
}

func TestJoinWarnsOfEndpointOfLearnerUnlessThatIsItsOwn(t *testing.T) {
	for name, own := range map[string]bool{"standby": true, "m2": false} {
		withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
			standby, _ := fake.Member(addStandby(t, fake, "standby", newPeerURL))
			fake.OwnEndpoints("http://10.0.0.1:2379", standby.ClientURLs[0])
			url := map[bool]string{true: newPeerURL, false: peerURL(2)}[own]
			var warnings []string
			_, err := joinerAt(t, fake, name, url, collectWarnings(&warnings)).Join(ctx, url)
			require.NoError(t, err)
			assert.Equal(t, !own, strings.Contains(fmt.Sprint(warnings), "is not used"), warnings)
		})
	}
}

func TestPlanWarnsOfFourVotersUnlessAnotherLearnerIsListed(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		joiner := joinerAt(t, fake, "m5", peerURL(5))
		plan, err := joiner.Plan(ctx, peerURL(5))
		require.NoError(t, err)
		assert.Contains(t, plan.Warnings, fourVotersWarning)

		addCaughtUpLearner(t, fake)
		plan, err = joiner.Plan(ctx, peerURL(5))
		require.NoError(t, err)
		assert.NotContains(t, plan.Warnings, fourVotersWarning)
	})
}

func TestReplaceWithOutdatedIDWarnsOfFourVotersBeforeAdd(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		require.NoError(t, replaceThirdInPlace(ctx, t, fake))
		var warnings []string
		fake.FaultNext(clustertest.OpAdd, clustertest.Fault{OnCall: func() { assert.Contains(t, warnings, fourVotersWarning) }})
		_, err := joinerAt(t, fake, joinerName, newPeerURL, collectWarnings(&warnings)).Replace(ctx, 3, newPeerURL)
		require.NoError(t, err)
		assert.Len(t, fake.Members(), 4)
	})
}
