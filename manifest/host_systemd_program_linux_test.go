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

func TestHooksWarnOfMissingProgramOnlyWithDefaultRunner(t *testing.T) {
	warningsOf := func(config member.Config) string {
		return warningsDuring(t, func(ctx context.Context) { require.NoError(t, config.MayAdd(ctx, joiner)) })
	}
	spec, rendered := hookSpec(t), filepath.Join(t.TempDir(), "sample.service")
	unit := unitWithFiles(t, map[string]string{"sample.service": "[Service]\nExecStart=DIR/etcd --data-dir=DIR/data\n"})
	spec.Unit.Program = filepath.Join(filepath.Dir(unit), "etcd")
	existing := func(run Runner) member.Config {
		config, err := ExistingUnit(t.Context(), unit, run)
		require.NoError(t, err)
		return config
	}
	own := (&systemctl{}).run

	assert.Regexp(t, "systemd may be unable to start etcd: .*no such file", warningsOf(spec.Systemd(rendered, nil)))
	assert.Regexp(t, "cannot check the release of etcd: .*no such file", warningsOf(existing(nil)))
	assert.NotContains(t, warningsOf(spec.Systemd(rendered, own)), spec.Unit.Program)
	assert.NotContains(t, warningsOf(existing(own)), spec.Unit.Program)

	require.NoError(t, os.Symlink("/bin/false", spec.Unit.Program))
	assert.Regexp(t, "cannot check the release of etcd: .*exit status 1", warningsOf(existing(own)), "a program that fails")
	spec.Unit.User = "missing-user"
	assert.Contains(t, warningsOf(spec.Systemd(rendered, own)), "this host has no user missing-user")
}

// An upgrade has deleted the old program while its server ran.
func TestReturnToUnitIsRefusedIfOnlyPreviousProgramIsMissing(t *testing.T) {
	spec, unit := hookSpec(t), filepath.Join(t.TempDir(), "sample.service")
	oldProgram, newProgram := filepath.Join(t.TempDir(), "etcd"), filepath.Join(t.TempDir(), "etcd")
	spec.Unit.Program = oldProgram
	withData(t, spec)
	start := startOf(twoMembers)
	require.NoError(t, spec.Systemd(unit, new(systemctl).run).Start(t.Context(), start))
	spec.Unit.Program = newProgram
	file := spec.Systemd(unit, nil).HostFile.(*hostFile)
	previous := file.Remember(t.Context(), hostfile.StartSpec(start), false)
	ctx := hostfile.With(t.Context(), func(c *hostfile.Call) { c.InRestart, c.Previous = true, previous })
	check := func() error { return file.CheckRestart(ctx, hostfile.StartSpec(start), false) }

	assert.NoError(t, check(), "this program may see neither")
	require.NoError(t, os.Symlink("/bin/false", newProgram))
	assert.ErrorContains(t, check(), oldProgram)
	require.NoError(t, os.Symlink("/bin/false", oldProgram))
	assert.NoError(t, check())
}
