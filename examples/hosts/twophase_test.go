package hosts

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestTwoPhasesCanRepeatEachPhase(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clustertest.New(a)
		host := fake.Host(b)
		p := TwoPhases{Etcd: fake, Name: "m2", PeerURL: b, Host: machine(host)}
		ctx := within(t, time.Hour)

		plan, err := p.DryRun(ctx)
		require.NoError(t, err)
		assert.Equal(t, member.DoAddLearner, plan.Do)
		assert.Empty(t, fake.Writes())

		for range 2 { // a phase may be called again
			require.NoError(t, p.Prepare(ctx))
			assert.Equal(t, []string{"m1"}, voters(fake))
		}
		time.Sleep(10 * time.Minute) // a long pause between the phases
		for range 2 {
			r, err := p.Finish(ctx)
			require.NoError(t, err)
			assert.Equal(t, 2, r.Voters)
		}
		for range 2 {
			require.NoError(t, p.Reset(ctx))
			assert.Equal(t, []string{"m1"}, voters(fake))
			assert.False(t, host.Running())
		}
		require.NoError(t, p.Prepare(ctx), "Prepare must succeed after Reset")
		require.NoError(t, p.Reset(ctx), "Reset must succeed between Prepare and Finish")
		assert.Len(t, fake.Members(), 1)
	})
}
