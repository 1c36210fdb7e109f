package member_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestDowntimeOfVoterIsNoEvidenceThatLeaderCannotConnectToIt(t *testing.T) {
	for name, tc := range map[string]struct {
		atStart    func(*clustertest.Cluster)
		wantOneWay bool
	}{
		"the leader's metrics become slow": {func(fake *clustertest.Cluster) {
			fake.FaultAll(clustertest.OpMetrics, clustertest.Fault{At: 1, Slow: 1500 * time.Millisecond})
		}, false},
		"the leader's metrics hang": {func(fake *clustertest.Cluster) {
			fake.FaultAll(clustertest.OpMetrics, clustertest.Fault{At: 1, Hang: true})
		}, false},
		"its peer port stays closed": {func(fake *clustertest.Cluster) { fake.OneWay(3, true) }, true},
	} {
		t.Run(name, func(t *testing.T) {
			withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
				fake.Kill(3)
				time.Sleep(time.Minute)
				startSlowly := func(context.Context, member.StartSpec) error {
					time.AfterFunc(5*time.Second, func() {
						tc.atStart(fake)
						fake.Restart(3)
					})
					return nil
				}
				events := eventTexts{}
				config := member.Config{Start: startSlowly, DataDir: fake.HostOf(3), Observe: events.observe}
				_, err := etcdjoin.Join(ctx, fake, "m3", peerURL(3), config)
				require.NoError(t, err) // the join at a boot only reports that fault
				assert.Equal(t, tc.wantOneWay, len(events[member.OneWay]) > 0)
			})
		})
	}
}
