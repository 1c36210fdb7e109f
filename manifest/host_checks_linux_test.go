package manifest

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/cluster/clustertest"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/internal/tests/level"
	learners "github.com/etcdjoin/etcdjoin/learner"
	"github.com/etcdjoin/etcdjoin/member"
)

func TestJoinWithOwnMayAddWarnsOfFaultyHostBeforeFirstChange(t *testing.T) {
	level.Need(t, level.Medium)
	for _, operation := range []string{"Join", "Rejoin", "Replace"} {
		for _, mayAdd := range []string{"nil", "approves", "prepares host"} {
			t.Run(operation+"/"+mayAdd, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					fake, url := clustertest.New("http://10.0.0.11:2380", sealedURL, "http://10.0.0.13:2380"), sealedURL
					if operation == "Join" {
						url = "http://10.0.0.14:2380"
					} else {
						fake.SetName(2, "cp-2")
						fake.Kill(2)
						fake.Wipe(2)
					}
					dir := filepath.Join(t.TempDir(), "missing")
					h := &supervisedHost{t: t, cluster: fake, config: hookSpec(t).StaticPod(dir + "/etcd.yaml")}
					h.config.Rejoin, h.config.Start, h.config.Exited = operation == "Rejoin", fake.Host(url).Start, nil // this Start works nevertheless
					h.config.MayAdd = map[string]func(context.Context, cluster.Member) error{
						"approves":      func(context.Context, cluster.Member) error { return nil },
						"prepares host": func(context.Context, cluster.Member) error { return os.MkdirAll(dir, 0o700) },
					}[mayAdd]
					changed := false
					h.config.Observe = func(e member.Event) {
						changed = changed || e.Kind == member.Adding || e.Kind == member.Removing
						if e.Kind == member.Warned && !changed {
							h.warned += e.Text
						}
					}
					var err error
					if operation == "Replace" {
						_, err = h.joiner().Replace(t.Context(), 2, url)
					} else {
						_, err = h.joiner().Join(t.Context(), url)
					}
					require.NoError(t, err)
					assert.Equal(t, mayAdd != "prepares host", strings.Contains(h.warned, "cannot be started on this host"), h.warned)
				})
			})
		}
	}
}

func TestJoinRepeatsChecksOfAddOnlyAfterWrappedMayAdd(t *testing.T) {
	original := hostChecks[ofData]
	t.Cleanup(func() { hostChecks[ofData] = original })
	var runs int
	hostChecks[ofData] = append(slices.Clone(original), hostCheck{cells: cells{atAdd: warns}, run: func(*hostFile, context.Context, hookCall) error {
		runs++
		return nil
	}})
	for wrapped, want := range map[bool]int{false: 1, true: 2} {
		onSupervisedHost(t, StaticPod, func(t *testing.T, h *supervisedHost) {
			if check := h.config.MayAdd; wrapped {
				h.config.MayAdd = func(ctx context.Context, m cluster.Member) error { return check(ctx, m) }
			}
			runs = 0
			joiner, err := learners.NewJoiner(h.cluster, "cp-2", h.config)
			require.NoError(t, err)
			_, err = joiner.Join(t.Context(), sealedURL)
			require.NoError(t, err)
			assert.Equal(t, want, runs, "wrapped: %t", wrapped)
		})
	}
}

// The directory member is a link, which the ready-made DataDir cannot archive.
func TestRepairableFaultRefusesSuccessionOnlyIfNoCodeOfProgramCanRepairIt(t *testing.T) {
	spec, dir := hookSpec(t), t.TempDir()
	spec.ListenPeerURLs, spec.ListenClientURLs, spec.MetricsURLs = []string{"http://127.0.0.1:1"}, []string{"http://127.0.0.1:2"}, []string{"http://127.0.0.1:3"}
	require.NoError(t, os.Symlink(dirWithFiles(t, map[string][]byte{"wal/0000000000000000-0000000000000000.wal": nil}), filepath.Join(spec.DataDir, "member")))
	next := joiner
	next.PeerURLs = spec.ListenPeerURLs
	refuses := func(config member.Config) bool {
		var err error
		warned := warningsDuring(t, func(ctx context.Context) {
			ctx = hostfile.With(ctx, func(c *hostfile.CheckCall) { c.Hooks = hostfile.HooksOf(config.Start, config.Stop, config.DataDir) })
			err = config.MayAdd(beforeRemovalOf(ctx, next), next)
		})
		if err != nil {
			require.ErrorContains(t, err, "symbolic link")
		} else {
			require.Contains(t, warned, "symbolic link")
		}
		return err != nil
	}

	for kind, config := range map[string]member.Config{
		"pod": spec.StaticPod(dir + "/etcd.yaml"), "unit": spec.Systemd(dir+"/sample.service", nil), "process": spec.Process(dir+"/etcd.conf", &Process{Program: "/bin/true"}),
	} {
		assert.True(t, refuses(config), kind)
		ownStart, ownStop, ownData := config, config, config
		ownStart.Start = func(ctx context.Context, s member.StartSpec) error { return config.Start(ctx, s) }
		ownStop.Stop = func(ctx context.Context) error { return config.Stop(ctx) }
		ownData.DataDir = struct{ member.DataDir }{config.DataDir}
		for _, wrapped := range []member.Config{ownStart, ownStop, ownData} {
			assert.False(t, refuses(wrapped), kind)
		}
	}
	for _, kind := range []string{"unit", "config file"} {
		assert.False(t, refuses(successionHosts(t)[kind](spec)), "%s with a function of the program", kind)
	}
}

func TestEditedUnitWarnsOfDefaultStartTimeoutOnlyForLargeDatabase(t *testing.T) {
	for _, tc := range []struct {
		options string
		size    int64
		warns   bool
	}{
		{"Type=notify", largeDatabase, true},
		{"Type=notify", 1 << 20, false},
		{"Type=simple", largeDatabase, false},
		{"Type=notify\nTimeoutStartSec=infinity", largeDatabase, false},
		{"Type=notify\nTimeoutSec=0", largeDatabase, false},
	} {
		unit, start := unitWithFiles(t, map[string]string{"sample.service": "[Service]\nExecStart=DIR/etcd --data-dir=DIR/data\n" + tc.options}), startOf(twoMembers)
		start.DBSize = tc.size
		config, err := ExistingUnit(t.Context(), unit, (&systemctl{}).run)
		require.NoError(t, err)
		for name, call := range map[string]func(context.Context){
			"MayAdd": func(ctx context.Context) {
				require.NoError(t, config.MayAdd(hostfile.With(ctx, func(call *hostfile.CheckCall) { call.DBSize = tc.size }), joiner))
			},
			"Start":     func(ctx context.Context) { require.NoError(t, config.Start(ctx, start)) },
			"EditStart": func(ctx context.Context) { require.NoError(t, EditStart(SystemdUnit, unit, nil)(ctx, start)) },
		} {
			assert.Equal(t, tc.warns, strings.Contains(warningsDuring(t, call), "TimeoutStartSec"), "%s: %v", name, tc)
		}
	}
}

func TestUnitExitedWarnsAfterHalfOfStartTimeout(t *testing.T) {
	unit := unitWithFiles(t, map[string]string{"sample.service": packagedUnit, "systemctl": "#!/bin/sh\necho \"$UNIT_STATE\"\n"})
	require.NoError(t, os.Chmod(filepath.Dir(unit)+"/systemctl", 0o700))
	t.Setenv("PATH", filepath.Dir(unit))
	since := time.Now().Add(-time.Hour).UTC().Format("Mon 2006-01-02 15:04:05 MST")
	for state, warns := range map[string]bool{
		"SubState=start\nTimeoutStartUSec=1h 30min":                    true,
		"SubState=start\nTimeoutStartUSec=5h":                          false,
		"SubState=start\nTimeoutStartUSec=infinity":                    false,
		"SubState=running\nTimeoutStartUSec=1min 30s":                  false,
		"SubState=failed\nResult=timeout\nTimeoutStartUSec=1min 30s":   true,
		"SubState=failed\nResult=exit-code\nTimeoutStartUSec=1min 30s": false,
	} {
		t.Setenv("UNIT_STATE", "FragmentPath="+unit+"\nStateChangeTimestamp="+since+"\n"+state)
		warned := warningsDuring(t, func(ctx context.Context) { _ = unitExited(unit)(ctx) })
		assert.Equal(t, warns, strings.Contains(warned, "start timeout"), state)
	}
}
