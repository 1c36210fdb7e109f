package hosts

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
)

func TestStandbyStaysLearnerUntilItReplacesLostVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clustertest.New(a, b, c)
		s := Standby{Etcd: fake, Name: "m4", PeerURL: d, Host: machine(fake.Host(d))}
		for range 2 {
			r, err := s.Ready(within(t, time.Hour))
			require.NoError(t, err)
			assert.True(t, r.Member.Learner)
		}
		time.Sleep(24 * time.Hour)
		assert.Equal(t, []string{"m1", "m2", "m3"}, voters(fake))

		fake.Kill(2)
		_, err := s.TakeOver(within(t, time.Hour), 2)
		require.NoError(t, err)
		assert.Equal(t, []string{"m1", "m3", "m4"}, voters(fake))
		assert.Equal(t, 1, fake.Count(clustertest.OpAdd), "the takeover must reuse the standby's learner")
	})
}
