package learner_test

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/tests/wrap"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestPromoterLogsDeadLearnerAndItsRemovalInFewLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clustertest.New(a, b, c)
		spec, err := learner.Add(t.Context(), fake, "dead", d, member.Config{})
		require.NoError(t, err)
		require.NoError(t, fake.Start(t.Context(), spec))
		time.Sleep(10 * time.Second)
		fake.Kill(spec.MemberID)

		var log strings.Builder
		promoter, err := learner.NewPromoter(fake, 0, member.Config{Slot: member.EvictDead, EvictAfter: 3 * time.Minute, Logger: slog.New(slog.NewTextHandler(&log, nil))})
		require.NoError(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
		defer cancel()
		require.ErrorIs(t, promoter.Run(ctx), context.DeadlineExceeded)
		require.Less(t, strings.Count(log.String(), "\n"), 10, log.String())
		require.Contains(t, log.String(), "has held the learner slot")
		require.Contains(t, log.String(), "etcdjoin: removed")
	})
}

func TestNewPromoterLogsUnreachableClusterAsErrorOnlyAfterFiveMinutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := clustertest.New("http://a:2380")
		fake.Kill(1)
		var log bytes.Buffer
		p, err := learner.NewPromoter(fake, 0, member.Config{Logger: slog.New(slog.NewTextHandler(&log, nil))})
		require.NoError(t, err)
		runFor := func(d time.Duration) string {
			ctx, cancel := context.WithTimeout(t.Context(), d)
			defer cancel()
			log.Reset()
			_ = p.Run(ctx)
			return log.String()
		}
		assert.Regexp(t, `^[^\n]*level=WARN[^\n]*\n$`, runFor(4*time.Minute))
		assert.Contains(t, runFor(2*time.Minute), "level=ERROR")

		fake.Restart(1)
		runFor(time.Minute)
		fake.Kill(1)
		assert.Contains(t, runFor(time.Minute), "level=ERROR", "an outage after the first read")
	})
}

func TestPromoterWarnsDefaultLoggerOnlyWithoutObserve(t *testing.T) {
	for want, observe := range map[int]func(member.Event){1: nil, 0: func(member.Event) {}} {
		synctest.Test(t, func(t *testing.T) {
			log, fake := wrap.DefaultLog(t), clustertest.New(a)
			fake.Kill(1)
			p, err := learner.NewPromoter(fake, 0, member.Config{Observe: observe})
			require.NoError(t, err)
			ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
			defer cancel()
			require.ErrorIs(t, p.Run(ctx), context.DeadlineExceeded)
			assert.Equal(t, want, strings.Count(log.String(), "level=WARN"), log)
		})
	}
}
