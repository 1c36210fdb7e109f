package scenario_test

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestPlanAndDebugLogListTheSameDecisionRules(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		fake := clustertest.New(a, b, c)
		logger := slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
		j, err := learner.NewJoiner(fake, "new", member.Config{Start: fake.Start, Logger: logger})
		require.NoError(t, err)
		plan, err := j.Plan(t.Context(), d)
		require.NoError(t, err)
		require.NotEmpty(t, plan.Rules)
		_, err = j.Join(t.Context(), d)
		require.NoError(t, err)
		assert.Contains(t, log.String(), strings.Join(plan.Rules, " > "))
	})
}
