package watch

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
)

func TestDialsReportsWhetherLeaderReachesMember(t *testing.T) {
	noon := time.Date(2026, 11, 30, 12, 0, 0, 0, time.UTC)
	type told struct {
		when   time.Duration
		leader cluster.ID
		peer   cluster.Peer
	}
	up := func(bytes uint64, rtt float64) cluster.Peer {
		return cluster.Peer{Met: true, Active: true, Received: bytes, RoundTrips: rtt}
	}
	lost := func(bytes uint64) cluster.Peer { return cluster.Peer{Met: true, Disconnected: 1, Received: bytes} }
	failing := func(bytes uint64, rtt float64) cluster.Peer {
		return cluster.Peer{Met: true, Disconnected: 9, Broken: 9, Received: bytes, RoundTrips: rtt}
	}
	for name, tc := range map[string]struct {
		samples []told
		want    cluster.Way
	}{
		"nothing is known of it yet":                {[]told{{0, 1, cluster.Peer{}}, {1, 1, cluster.Peer{Received: 9}}}, cluster.WayUnproven},
		"connected, by whoever dialled":             {[]told{{0, 1, up(1, 0)}, {9 * time.Second, 1, up(2, 0)}}, cluster.WayUnproven},
		"a round trip":                              {[]told{{6 * time.Second, 1, up(1, 0.003)}}, cluster.WayProven},
		"a round trip of before the add":            {[]told{{4 * time.Second, 1, up(1, 0.003)}}, cluster.WayUnproven},
		"not connected, and heard":                  {[]told{{0, 1, lost(1)}, {time.Second, 1, lost(2)}}, cluster.WayBroken},
		"not connected, and heard, once":            {[]told{{0, 1, lost(1)}}, cluster.WayUnproven},
		"not connected, and silent: dead":           {[]told{{0, 1, lost(1)}, {time.Second, 1, lost(1)}, {2 * time.Second, 1, lost(1)}}, cluster.WayUnproven},
		"just died":                                 {[]told{{0, 1, up(1, 0)}, {time.Second, 1, lost(2)}, {2 * time.Second, 1, lost(2)}}, cluster.WayUnproven},
		"broken by the word of two leaders":         {[]told{{0, 1, lost(1)}, {time.Second, 2, lost(2)}}, cluster.WayUnproven},
		"healed":                                    {[]told{{0, 1, lost(1)}, {time.Second, 1, lost(2)}, {6 * time.Second, 1, up(3, 0.1)}}, cluster.WayProven},
		"its own dial makes it look healed":         {[]told{{0, 1, lost(1)}, {time.Second, 1, lost(2)}, {6 * time.Second, 1, up(3, 0)}}, cluster.WayUnproven},
		"its snapshots fail, as on a full disk":     {[]told{{0, 1, failing(1, 0)}, {6 * time.Second, 1, failing(2, 0.003)}, {20 * time.Second, 1, failing(3, 0.003)}}, cluster.WayUnproven},
		"they fail, and no probe had time yet":      {[]told{{0, 1, failing(1, 0)}, {time.Second, 1, failing(2, 0)}}, cluster.WayUnproven},
		"they fail, for nobody has ever reached it": {[]told{{9 * time.Second, 1, failing(1, 0)}, {11 * time.Second, 1, failing(2, 0)}}, cluster.WayBroken},
		"a round trip, and then lost for good":      {[]told{{6 * time.Second, 1, up(1, 0.003)}, {7 * time.Second, 1, lost(2)}, {8 * time.Second, 1, lost(3)}}, cluster.WayBroken},
	} {
		t.Run(name, func(t *testing.T) {
			var d Dials
			var way cluster.Way
			for _, told := range tc.samples {
				way = d.Way(noon.Add(told.when), told.leader, told.peer, noon)
			}
			assert.Equal(t, tc.want, way)
		})
	}
}
