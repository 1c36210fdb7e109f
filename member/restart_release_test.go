package member_test

import (
	"context"
	"errors"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
	"github.com/etcdjoin/etcdjoin/version"
)

// dataInFormat is a data directory that reports its format.
type dataInFormat struct {
	*clustertest.Host
	oldest version.Version
}

func (d dataInFormat) Format(context.Context) (cluster.DataFormat, error) {
	return cluster.DataFormat{Oldest: d.oldest}, nil
}

// The values of DataFormat.Oldest.
var beforeEtcd36, ofEtcd36 = version.Version{}, version.MustParse("3.6.0")

// stoppedThird stops voter 3, which is the only endpoint, and returns its joiner. start replaces its Start hook.
func (r *rollout) stoppedThird(release string, oldest version.Version, start func(context.Context)) *learner.LearnerJoiner {
	r.Kill(3)
	r.OwnEndpoints("http://192.0.2.3:2379")
	failEndpoints(r.Cluster, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED})
	return joinerAt(r.t, r.Cluster, "m3", r.urls[2], func(c *member.Config) {
		c.ServerVersion, c.DataDir = version.MustParse(release), dataInFormat{r.HostOf(3), oldest}
		c.Start = func(ctx context.Context, _ member.StartSpec) error { start(ctx); return nil }
	})
}

func TestStartWithoutEndpointIsRefusedOnlyIfItWouldCrashPeerOfEtcd34(t *testing.T) {
	for _, c := range []struct {
		peers, release string
		refused        bool
	}{
		{"3.4.45", "3.6.18", true},
		{"3.4.45", "3.7.5", true},
		{"3.4.45", "3.5.37", false},
		{"3.5.37", "3.6.18", false},
	} {
		for name, call := range startingCalls {
			withRollout(t, name+"/"+c.release+" beside "+c.peers, 3, func(t *testing.T, r *rollout) {
				r.SetVersion(0, c.peers)
				r.Pause(1) // one response suffices
				j := r.stoppedThird(c.release, beforeEtcd36, func(context.Context) { r.starts.Add(1) })
				err := call(j, timeLimit(t, 30*time.Second), r.urls[2])
				assert.Equal(t, c.refused, errors.Is(err, member.ErrSkew), err)
				assert.Equal(t, c.refused, r.starts.Load() == 0)
			})
		}
	}
}

// The endpoints have reported the releases, so the start needs no request to each peer in its data.
func TestStartOfEtcd36NamesOldestServerIfEndpointsReportEtcd34(t *testing.T) {
	withRollout(t, "3.6 beside 3.4", 3, func(t *testing.T, r *rollout) {
		r.SetVersion(0, "3.4.45")
		r.Kill(3)
		j := joinerAt(t, r.Cluster, "m3", r.urls[2], func(c *member.Config) {
			c.ServerVersion, c.DataDir = version.MustParse("3.6.18"), dataInFormat{r.HostOf(3), beforeEtcd36}
		})
		_, err := j.Join(timeLimit(t, time.Minute), r.urls[2])
		require.ErrorIs(t, err, member.ErrSkew)
		assert.ErrorContains(t, err, "the oldest server runs 3.4.45")
	})
}

// After a power cut, the other hosts drop all packets.
func TestStartOnOlderDataWaitsAtMostOneTimeoutForPeers(t *testing.T) {
	delays := map[version.Version]time.Duration{}
	for _, oldest := range []version.Version{beforeEtcd36, ofEtcd36} {
		withRollout(t, oldest.String(), 3, func(t *testing.T, r *rollout) {
			r.Pause(1)
			r.Pause(2)
			ctx, cancel := context.WithCancel(t.Context())
			began := time.Now()
			j := r.stoppedThird("3.6.18", oldest, func(context.Context) { delays[oldest] = time.Since(began); cancel() })
			require.ErrorIs(t, errorOf(j.Join(ctx, r.urls[2])), context.Canceled)
		})
	}
	assert.Greater(t, delays[beforeEtcd36], delays[ofEtcd36], "data of 3.6 needs no request to the peers")
	assert.LessOrEqual(t, delays[beforeEtcd36], delays[ofEtcd36]+2*time.Second)
}

func TestShortStepStartsEtcd36OnOlderDataIfNoPeerResponds(t *testing.T) {
	for _, limit := range []time.Duration{3 * time.Second, 4500 * time.Millisecond, 10 * time.Second} {
		withRollout(t, limit.String(), 3, func(t *testing.T, r *rollout) {
			r.Pause(1)
			r.Pause(2)
			started := false
			j := r.stoppedThird("3.6.18", beforeEtcd36, func(ctx context.Context) { started = ctx.Err() == nil })
			_, err := j.Step(timeLimit(t, limit), r.urls[2], member.Memory{})
			assert.True(t, started, err)
		})
	}
}

func TestRestartFailsIfNewServerLacksDeclaredRelease(t *testing.T) {
	for _, declared := range []string{"3.6.18", "3.7.5"} {
		withRollout(t, declared, 3, func(t *testing.T, r *rollout) {
			r.change = func(_ cluster.ID, c *member.Config) { c.ServerVersion = version.MustParse(declared) }
			err := r.restart(t.Context(), 2)
			require.ErrorIs(t, err, member.ErrSkew)
			assert.Regexp(t, "runs etcd 3.6.16 instead of the declared release "+declared+".*keeps running. Next: check the installed binary", err)
			assert.True(t, r.HostOf(2).Running())
		})
	}
}

func TestRestartAcceptsDeclaredReleaseAndWarnsOfNewerPatch(t *testing.T) {
	for declared, warns := range map[string]bool{"3.6.16": false, "3.6.16-0": false, "3.6.15": true} {
		withRollout(t, declared, 3, func(t *testing.T, r *rollout) {
			events := eventTexts{}
			r.change = func(_ cluster.ID, c *member.Config) {
				c.ServerVersion, c.Observe = version.MustParse(declared), events.observe
			}
			require.NoError(t, r.restart(t.Context(), 2))
			assert.Equal(t, warns, strings.Contains(events.warnings(), "restarted server runs etcd 3.6.16"))
		})
	}
}

// The Start hook returns when etcd serves, as with Type=notify. The new server's status arrives after the leader's.
func TestRestartAfterSlowStartHookComparesDeclaredReleaseWithNewServer(t *testing.T) {
	for name, c := range map[string]struct{ declared, installed, failure string }{
		"upgrade":            {"3.7.5", "3.7.5", ""},
		"undeclared upgrade": {"3.6.16", "3.7.5", "runs etcd 3.7.5 instead"},
		"missing upgrade":    {"3.7.5", "3.6.16", "runs etcd 3.6.16 instead"},
	} {
		withRollout(t, name, 3, func(t *testing.T, r *rollout) {
			host, events := r.HostOf(3), eventTexts{}
			config := member.Config{DataDir: host, Stop: host.Stop, ServerVersion: version.MustParse(c.declared), Observe: events.observe}
			var returned time.Time
			config.Start = func(ctx context.Context, spec member.StartSpec) error {
				host.SetVersion(c.installed)
				err := host.Start(ctx, spec)
				time.Sleep(3 * time.Second)
				returned = time.Now()
				return err
			}
			j, err := learner.NewJoiner(slowThird{r.Cluster}, "m3", config)
			require.NoError(t, err)
			if _, err = j.Restart(t.Context(), r.urls[2]); c.failure == "" {
				require.NoError(t, err)
			} else {
				require.ErrorIs(t, err, member.ErrSkew)
				assert.ErrorContains(t, err, c.failure)
			}
			assert.NotContains(t, events.warnings(), "restarted server runs")
			assert.Less(t, time.Since(returned), 15*time.Second)
		})
	}
}

func TestRefusalOfSkippedReleaseNamesReleaseToInstall(t *testing.T) {
	for _, c := range []struct{ running, declared, advised string }{{"3.5.37", "3.7.5", "3.6.18"}, {"3.7.5", "3.5.37", "3.7.5"}} {
		withRollout(t, c.declared, 3, func(t *testing.T, r *rollout) {
			r.SetVersion(0, c.running)
			restartWith := func(release string) error {
				r.change = func(id cluster.ID, c *member.Config) { r.install(release, id, c) }
				return r.restart(t.Context(), 3)
			}
			err := restartWith(c.declared)
			require.ErrorIs(t, err, member.ErrSkew)
			assert.ErrorAs(t, err, new(*version.SkewError))
			assert.NotContains(t, err.Error(), "joiner")
			assert.Regexp(t, "^install etcd "+c.advised[:len("3.6")], hintOf(t, err))
			assert.Zero(t, r.stops.Load())
			assert.NoError(t, restartWith(c.advised))
		})
	}
}

func TestRestartRefusesEtcd34IfOwnDataDirNeedsEtcd35(t *testing.T) {
	withRollout(t, "", 3, func(t *testing.T, r *rollout) {
		r.SetVersion(0, "3.5.37")
		r.change = func(id cluster.ID, c *member.Config) {
			c.ServerVersion, c.DataDir = version.MustParse("3.4.45"), dataInFormat{r.HostOf(id), version.MustParse("3.5.0")}
		}
		assert.ErrorIs(t, r.restart(t.Context(), 3), member.ErrSkew)
		assert.Zero(t, r.stops.Load())
	})
}
