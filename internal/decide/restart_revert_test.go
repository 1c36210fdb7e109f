package decide_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/decide"
	"github.com/etcdjoin/etcdjoin/internal/reason"
)

func TestOnlyFailedOrMissingLaunchCountsAgainstSettings(t *testing.T) {
	exit := func(code int) error { return fmt.Errorf("wrapped: %w", &cluster.ExitError{Code: code}) }
	for name, c := range map[string]struct {
		err              error
		unlaunched, want bool
	}{
		"an exit":                       {exit(1), false, true},
		"a kill, as for lack of memory": {exit(137), false, true},
		"no launch":                     {reason.ErrNotLive, true, true},
		"a slow start":                  {reason.ErrNotLive, false, false},
		"no quorum":                     {reason.ErrNoQuorum, false, false},
		"a broken peer port":            {reason.ErrOneWay, false, false},
		"a clean exit":                  {exit(0), false, false},
		"a stop by the operator":        {exit(143), false, false},
		"a removal":                     {reason.Within(reason.ErrGone, exit(1)), false, false},
		"damaged data":                  {reason.Within(reason.ErrDataDamaged, exit(2)), true, false},
	} {
		assert.Equal(t, c.want, decide.SettingsMayHaveFailed(c.err, c.unlaunched), name)
	}
}
