package watch

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
)

func TestCourseDistinguishesFirstAndRepeatedSnapshots(t *testing.T) {
	type passes = []cluster.Progress
	for name, tc := range map[string]struct {
		passes passes
		want   Course
	}{
		"no counters":              {passes{{}, {}}, LagUnknown},
		"growing file":             {passes{{Receiving: true, SnapshotBytes: 1}, {Receiving: true, SnapshotBytes: 2}}, FirstSnapshot},
		"metrics fail once":        {passes{{Receiving: true}, {}, {Receiving: true}}, FirstSnapshot},
		"log after one snapshot":   {passes{{Receiving: true}, {Index: 10}, {Index: 50}}, LagFalls},
		"new file":                 {passes{{Receiving: true, SnapshotBytes: 9}, {Receiving: true, SnapshotBytes: 2}}, SnapshotRepeated},
		"failed transfer":          {passes{{Receiving: true, Failed: 1}}, SnapshotRepeated},
		"lag falls after a second": {passes{{Receiving: true}, {Receiving: true, Index: 10}, {Index: 50}}, SnapshotRepeated},
	} {
		var seen trend
		for i, p := range tc.passes {
			p.LeaderIndex, p.Elapsed = 100, time.Duration(i)*time.Second
			seen.observe(p)
		}
		assert.Equal(t, tc.want, seen.course(), name)
	}
}
