package cluster_test

import (
	"encoding/json"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
)

func TestAilingBlamesOnlyVoterThatDoesNotRespond(t *testing.T) {
	for want, fail := range map[string]func(*clustertest.Cluster, cluster.ID){
		"does not respond$":                       (*clustertest.Cluster).Pause,
		"does not respond: .*connection refused$": (*clustertest.Cluster).Kill,
	} {
		synctest.Test(t, func(t *testing.T) {
			fake := clustertest.New("http://10.0.0.1:2380", "http://10.0.0.2:2380", "http://10.0.0.3:2380")
			fail(fake, 3)
			s, err := cluster.Look(t.Context(), fake)
			require.NoError(t, err)
			require.Len(t, s.Ailing(), 1)
			assert.Regexp(t, "^voter 3 .*"+want, s.Ailing()[0].Error())
			assert.NotContains(t, s.Ailing()[0].Error(), "no endpoint responds")
		})
	}
}

func TestProblemsAddsLostQuorumAndAbsentLearnerToAilingVoters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clustertest.New("http://10.0.0.1:2380", "http://10.0.0.2:2380", "http://10.0.0.3:2380")
		problems := func() []error {
			s, err := cluster.Look(t.Context(), fake)
			require.NoError(t, err)
			return s.Problems()
		}
		assert.Nil(t, problems())

		fake.AddRaw(cluster.Member{Learner: true, PeerURLs: []string{"http://10.0.0.4:2380"}})
		assert.Regexp(t, `^\[learner 4 [^\]]* has not started`, fmt.Sprint(problems()))

		fake.Kill(3)
		assert.Regexp(t, `^\[voter 3 .* does not respond.* learner 4 `, fmt.Sprint(problems()))

		fake.Kill(2)
		time.Sleep(time.Minute) // the leader steps down
		assert.ErrorIs(t, problems()[0], cluster.ErrNoQuorum)
	})
}

func TestUnknownLivenessPrintsAsWordAndKeepsItsJSON(t *testing.T) {
	all := []cluster.Liveness{cluster.Unknown, cluster.Alive, cluster.Dead}
	assert.Equal(t, "[unknown alive dead]", fmt.Sprint(all))
	encoded, err := json.Marshal(all)
	require.NoError(t, err)
	assert.JSONEq(t, `["", "alive", "dead"]`, string(encoded))
}

func TestMatchingFindsMembersByNameIDOrURL(t *testing.T) {
	s := cluster.Snapshot{Members: []cluster.Seen{
		{Member: cluster.Member{ID: 0xa1, Name: "twin", PeerURLs: []string{"http://a:2380", "http://a:2390"}, ClientURLs: []string{"http://a:2379"}}},
		{Member: cluster.Member{ID: 0xb2, Name: "twin", PeerURLs: []string{"http://b:2380"}}},
		{Member: cluster.Member{ID: 0xc3, PeerURLs: []string{"http://c:2380"}}},
	}}
	for ref, want := range map[string][]cluster.ID{
		"twin": {0xa1, 0xb2}, "b2": {0xb2}, "http://a:2379": {0xa1}, "http://a:2390": {0xa1},
		"http://a:2390,http://a:2380": {0xa1}, "http://C:2380": {0xc3}, "": nil, "0": nil, "twi": nil,
	} {
		var got []cluster.ID
		for _, m := range s.Matching(ref) {
			got = append(got, m.ID)
		}
		assert.Equal(t, want, got, "%q", ref)
	}
}

func TestSnapshotOfFailedReadIsNotHealthy(t *testing.T) {
	assert.Len(t, cluster.Snapshot{}.Problems(), 1)
}
