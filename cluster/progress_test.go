package cluster_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
)

func TestStallErrorSuggestsMetricsURLIfProgressIsUnreadableForOneMinute(t *testing.T) {
	for name, tc := range map[string]struct {
		still    time.Duration
		readable bool
		want     string
	}{
		"unreadable for a minute":           {time.Minute, false, "set Config.MetricsURL, so that a stall can be detected"},
		"unreadable for less than a minute": {59 * time.Second, false, ""},
		"readable":                          {time.Minute, true, ""},
	} {
		err := cluster.StallError{Progress: cluster.Progress{Phase: cluster.Responding, Still: tc.still, Readable: tc.readable}}
		assert.Equal(t, tc.want, err.Advice(), name)
	}
}
