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

func TestSidecarReplacesRunningOrWipedMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clustertest.New(a, b, c)
		moves := Sidecar{Etcd: fake, Name: "m4", PeerURL: d, Host: machine(fake.Host(d))}
		r, err := moves.Run(within(t, time.Hour), 1)
		require.NoError(t, err)
		assert.Equal(t, member.AddFirst, r.Order, "a running member must be removed last")
		assert.Equal(t, []string{"m2", "m3", "m4"}, voters(fake))

		fake.Host(b).Wipe()
		lost := Sidecar{Etcd: fake, Name: "m2", PeerURL: b, Host: machine(fake.Host(b))}
		for range 2 { // the pod starts again, with the same annotation
			_, err = lost.Run(within(t, time.Hour), 2)
			require.NoError(t, err)
			assert.ElementsMatch(t, []string{"m2", "m3", "m4"}, voters(fake))
		}
		assert.False(t, fake.QuorumLost())
	})
}
