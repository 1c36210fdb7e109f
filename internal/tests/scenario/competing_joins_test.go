package scenario_test

import (
	"errors"
	"sync"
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

// onThreeVoters runs test for each input on a new cluster, in virtual time.
func onThreeVoters[T any](t *testing.T, inputs map[string]T, test func(*testing.T, *clustertest.Cluster, T)) {
	t.Helper()
	for name, input := range inputs {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fake := clustertest.New(a, b, c)
				time.Sleep(10 * time.Second)
				test(t, fake, input)
			})
		})
	}
}

func TestOnlyOneOfTwoHostsReplacingSameMemberSucceeds(t *testing.T) {
	t.Parallel()
	onThreeVoters(t, map[string]func(*clustertest.Cluster){
		"follower": func(f *clustertest.Cluster) { f.SetLeader(1) },
		"leader":   func(f *clustertest.Cluster) { f.SetLeader(3) },
		"dead":     func(f *clustertest.Cluster) { f.Kill(3) },
	}, func(t *testing.T, fake *clustertest.Cluster, prepare func(*clustertest.Cluster)) {
		prepare(fake)
		var wg sync.WaitGroup
		errs := make([]error, 2)
		for i, name := range []string{"x", "y"} {
			j, err := learner.NewJoiner(fake, name, member.Config{Start: fake.Start})
			require.NoError(t, err)
			wg.Go(func() { _, errs[i] = j.Replace(t.Context(), 3, "http://"+name+":2380") })
		}
		wg.Wait()
		assert.Contains(t, errs, nil)
		assert.ErrorIs(t, errors.Join(errs...), member.ErrNoMember)
		assert.Len(t, fake.LiveVoters(), 3)
	})
}

func TestRunningLearnerWithTakenNameIsNotPromoted(t *testing.T) {
	t.Parallel()
	onThreeVoters(t, map[string]string{"name of the leader": "m1", "name of a follower": "m2", "name of a learner": "first"},
		func(t *testing.T, fake *clustertest.Cluster, name string) {
			fake.SetLearnerLimit(2)
			first := fake.AddRaw(cluster.Member{PeerURLs: []string{d}, Learner: true})
			second := fake.AddRaw(cluster.Member{PeerURLs: []string{"http://x:2380"}, Learner: true})
			restart(fake, first)
			restart(fake, second)
			time.Sleep(10 * time.Second)
			fake.SetName(first, "first")
			fake.SetName(second, name)
			j, err := learner.NewJoiner(fake, name, member.Config{})
			require.NoError(t, err)
			_, err = j.Join(t.Context(), "http://x:2380")
			assert.ErrorIs(t, err, member.ErrNameTaken)
			_, err = learner.Promote(t.Context(), fake, first, member.Config{})
			assert.NoError(t, err)
		})
}
