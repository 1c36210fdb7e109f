package decide_test

import (
	"context"
	"crypto/sha1"
	"encoding/binary"
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
)

func TestOnlyNewMemberWithoutResponseMayBeStarting(t *testing.T) {
	added := func(age time.Duration) change {
		return func(m *cluster.Seen) {
			sum := sha1.Sum(fmt.Append(nil, m.PeerURLs[0], now.Add(-age).Unix()))
			m.ID = cluster.ID(binary.BigEndian.Uint64(sum[:]))
		}
	}
	promoted := func(age time.Duration) change { return func(m *cluster.Seen) { m.PromotedAt = now.Add(-age) } }
	timesOut := fails(context.DeadlineExceeded)
	for name, tc := range map[string]struct {
		member cluster.Seen
		want   bool
	}{
		"learner with a pending request":   {seen(4, aLearner, unreachable), true},
		"learner with a timeout":           {seen(4, aLearner, unreachable, timesOut), true},
		"learner with a closed port":       {seen(4, aLearner, unreachable, fails(syscall.ECONNREFUSED)), false},
		"learner that has responded":       {seen(4, aLearner, timesOut), false},
		"voter of unknown age":             {seen(4, unreachable, timesOut), false},
		"voter that was just added":        {seen(4, unreachable, timesOut, added(0)), true},
		"voter added by a clock ahead":     {seen(4, unreachable, timesOut, added(-time.Second)), true},
		"voter that was added earlier":     {seen(4, unreachable, timesOut, added(time.Minute)), false},
		"voter that was just promoted":     {seen(4, unreachable, timesOut, promoted(time.Second)), true},
		"voter that was promoted earlier":  {seen(4, unreachable, timesOut, promoted(time.Minute)), false},
		"new voter behind a wrong address": {seen(4, unreachable, fails(&cluster.WrongServerError{Got: 1}), added(0)), false},
	} {
		assert.Equal(t, tc.want, decide.MayBeStarting(cluster.Snapshot{At: now}, tc.member), name)
	}
}
