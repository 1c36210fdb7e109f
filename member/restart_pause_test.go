package member_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestRestartPausesAfterStopUnlessSupervisorHasConfirmedEndOfServer(t *testing.T) {
	const peerURL, pause = "http://192.0.2.1:2380", 2 * time.Second
	for name, c := range map[string]struct {
		confirms bool
		endsIn   time.Duration
		pauses   bool
	}{
		"confirmed":                     {true, 0, false},
		"unconfirmed":                   {false, 0, true},
		"confirmed for another process": {true, time.Second, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fake := clustertest.New(peerURL, "http://192.0.2.2:2380", "http://192.0.2.3:2380")
				host := fake.HostOf(1)
				var stopped, started time.Time
				config := member.Config{DataDir: host}
				config.Stop = func(ctx context.Context) error {
					stopped = time.Now().Add(c.endsIn)
					if c.confirms {
						hostfile.ReportEnded(ctx)
					}
					if c.endsIn == 0 {
						return host.Stop(ctx)
					}
					time.AfterFunc(c.endsIn, func() { assert.NoError(t, host.Stop(t.Context())) })
					return nil
				}
				config.Start = func(_ context.Context, start member.StartSpec) error {
					started = time.Now()
					time.AfterFunc(5*time.Second, func() { assert.NoError(t, host.Start(t.Context(), start)) })
					return nil
				}
				config.Exited = func(context.Context) *cluster.ExitError { // as systemd reports a unit whose start is delayed
					if time.Since(stopped) < pause {
						return nil
					}
					return &cluster.ExitError{Code: 143, Ended: stopped.Truncate(time.Second)}
				}
				joiner, err := member.NewVotingJoiner(fake, "m1", config)
				require.NoError(t, err)
				_, err = joiner.Restart(t.Context(), peerURL)
				require.NoError(t, err)
				assert.Equal(t, c.pauses, started.Sub(stopped) >= pause)
			})
		})
	}
}
