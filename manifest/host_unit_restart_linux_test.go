package manifest

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/internal/hostfile"
)

// restartUnitWithOnly calls both hooks as Restart does, with a changed Spec. It requires that they run exactly the
// commands that a sudo rule allows, and returns their warnings.
func restartUnitWithOnly(t *testing.T, allowed ...string) string {
	spec, start, unit := hookSpec(t), startOf(twoMembers), filepath.Join(t.TempDir(), "etcd.service")
	require.NoError(t, SystemdStart(unit, spec, (&systemctl{}).run)(t.Context(), start))
	var ran []string
	spec.Settings = map[string]string{"log-level": "warn"}
	config := spec.Systemd(unit, func(_ context.Context, _ string, args ...string) error {
		command := strings.Join(args, " ")
		if !slices.Contains(allowed, command) {
			return errors.New("sudo: a password is required")
		}
		ran = append(ran, command)
		return nil
	})
	return warningsDuring(t, func(ctx context.Context) {
		ctx = hostfile.With(ctx, func(c *hostfile.Call) { c.Restart = start })
		require.NoError(t, config.Stop(ctx))
		require.NoError(t, config.Start(ctx, start))
		assert.Equal(t, allowed, ran)
	})
}

// docs/upgrading.md gives these commands. A Runner may rely on the verb being first, and the unit last.
func TestRestartOfUnitRunsDocumentedCommands(t *testing.T) {
	warnings := restartUnitWithOnly(t, "stop --job-mode=ignore-requirements etcd.service", "daemon-reload", "enable etcd.service",
		"try-restart --no-block --job-mode=ignore-requirements etcd.service", "start --no-block etcd.service")
	assert.NotContains(t, warnings, "sudo")
}

func TestRestartOfUnitWarnsIfRunnerAllowsOnlyPlainCommands(t *testing.T) {
	warnings := restartUnitWithOnly(t, "stop etcd.service", "daemon-reload", "enable etcd.service", "restart --no-block etcd.service")
	assert.Contains(t, warnings, "the units that require etcd are stopped too")
	assert.Contains(t, warnings, "try-restart failed")
}
