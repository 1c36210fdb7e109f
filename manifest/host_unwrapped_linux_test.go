package manifest

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/member"
)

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
