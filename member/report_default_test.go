package member_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/tests/wrap"
	"github.com/etcdjoin/etcdjoin/member"
)

var unusedURLs atomic.Int32

// unusedPeerURL returns another URL for each call, because the process drops a repeated warning.
func unusedPeerURL() string { return fmt.Sprintf("http://10.0.9.1:%d", 3000+unusedURLs.Add(1)) }

func TestWarningsGoToDefaultLoggerOnlyWithoutLoggerAndObserve(t *testing.T) {
	for name, listen := range map[string]func(*member.Config){
		"neither": func(*member.Config) {},
		"Logger":  func(c *member.Config) { c.Logger = slog.New(slog.DiscardHandler) },
		"Observe": func(c *member.Config) { c.Observe = func(member.Event) {} },
	} {
		withVoters(t, 2, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
			log, url := wrap.DefaultLog(t), unusedPeerURL()
			fake.Deny(clustertest.OpMetrics, errors.New("404"))
			_, err := joinerAt(t, fake, "new", url, listen).Join(ctx, url)
			require.NoError(t, err)
			assert.Equal(t, name == "neither", strings.Contains(log.String(), url), name)
			for line := range strings.Lines(log.String()) {
				assert.Contains(t, line, "level=WARN")
			}
		})
	}
}

func TestDefaultLoggerGetsRepeatedWarningOnceInFiveMinutesForEachMember(t *testing.T) {
	withVoters(t, 3, func(t *testing.T, ctx context.Context, fake *clustertest.Cluster) {
		log, first, second := wrap.DefaultLog(t), unusedPeerURL(), unusedPeerURL()
		fake.Silent(2, true)
		declined := errors.New("declined")
		warningsAfterJoin := func(url string) int {
			_, err := joinerAt(t, fake, "new", url, func(c *member.Config) {
				c.Start = func(context.Context, member.StartSpec) error { return declined }
				c.OnFailure = member.Undo
			}).Join(ctx, url)
			require.ErrorIs(t, err, declined)
			return strings.Count(log.String(), "cannot reach member m2")
		}
		assert.Equal(t, 1, warningsAfterJoin(first))
		assert.Equal(t, 1, warningsAfterJoin(first))
		assert.Equal(t, 2, warningsAfterJoin(second))
		time.Sleep(5 * time.Minute)
		assert.Equal(t, 3, warningsAfterJoin(first))
		assert.NotContains(t, log.String(), "level=ERROR", "the caller has the error")
	})
}
