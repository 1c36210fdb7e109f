package scenario_test

import (
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/member"
)

// A web server that returns 403 at a member's peer URL makes the other members exit. So Join checks the
// peer URL before the add, and repeats the request if it fails.
func TestURLCheckFindsWebServerDespiteOneLostResponse(t *testing.T) {
	for _, what := range sorted(faults) {
		for nth := 1; nth <= 2; nth++ {
			t.Run(what, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					fake := clustertest.New(a, b, c)
					fake.Serve(d, clustertest.Web{Status: http.StatusForbidden})
					fake.Fault(clustertest.OpAsk, nth, faults[what](func() {}))
					_, err := join(t.Context(), fake, d, "new")
					require.ErrorIs(t, err, member.ErrURLInUse)
					assert.ErrorContains(t, err, "403")
					assert.Zero(t, fake.Count(clustertest.OpAdd))
					assert.False(t, fake.QuorumLost())
				})
			})
		}
	}
}

func TestURLCheckFindsWebServerAtAddressOfThisHostAfterOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clustertest.New(a, b, c)
		fake.Serve(d, clustertest.Web{Status: http.StatusForbidden})
		fake.FaultAll(clustertest.OpAsk, clustertest.Fault{Hang: true})
		time.AfterFunc(5*time.Second, fake.ClearFaults)
		_, err := join(t.Context(), fake, d, "new")
		require.ErrorIs(t, err, member.ErrURLInUse)
		assert.Zero(t, fake.Count(clustertest.OpAdd))
	})
}

func TestPeerURLCheckAndItsRetryShareOneTimeoutIfAddressMayBeOfAnotherHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clustertest.New(a)
		fake.FaultAll(clustertest.OpAsk, clustertest.Fault{Hang: true})
		began := time.Now()
		_, err := join(t.Context(), fake, "http://new:2380", "new")
		require.NoError(t, err)
		assert.Equal(t, 2, fake.Count(clustertest.OpAsk))
		for _, call := range fake.Calls() {
			if call.Op == clustertest.OpAdd {
				assert.Less(t, call.When.Sub(began), 3*time.Second)
			}
		}
	})
}
