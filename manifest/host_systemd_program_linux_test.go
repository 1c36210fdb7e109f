package manifest

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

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
