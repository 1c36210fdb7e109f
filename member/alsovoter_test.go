package member_test

import (
	"cmp"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestAbortWithAlsoVoterRemovesOwnVoterIfQuorumRemains(t *testing.T) {
	urls := []string{"http://a:2380", "http://b:2380", "http://c:2380"}
	for name, tc := range map[string]struct {
		size, dead int
		name       string // "m1" if empty
		refused    error
	}{
		"leader of three voters":               {size: 3},
		"one of two voters":                    {size: 2},
		"the only voter":                       {size: 1, refused: member.ErrQuorumAtRisk},
		"one of three voters, another is down": {size: 3, dead: 1, refused: member.ErrQuorumAtRisk},
		"peer URL of another member":           {size: 3, name: "m4", refused: member.ErrVoter},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fake := clustertest.New(urls[:tc.size]...)
				if tc.dead > 0 {
					fake.Kill(3)
				}
				time.Sleep(time.Minute)
				host := fake.Host(urls[0])
				j, err := learner.NewJoiner(fake, cmp.Or(tc.name, "m1"), member.Config{Stop: host.Stop, DataDir: host, AlsoVoter: true})
				require.NoError(t, err)
				for range 2 {
					err = j.Abort(t.Context(), urls[0])
					if tc.refused != nil {
						require.ErrorIs(t, err, tc.refused)
						assert.True(t, host.Running())
						assert.Empty(t, fake.Writes())
						continue
					}
					require.NoError(t, err)
					assert.False(t, host.Running())
					assert.Len(t, fake.Members(), tc.size-1)
					data, err := host.Inspect(t.Context())
					require.NoError(t, err)
					assert.EqualValues(t, "empty", data.Kind, "the data must be archived")
				}
				assert.False(t, fake.QuorumLost())
			})
		})
	}
}
