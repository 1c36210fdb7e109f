package manifest

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const debugVariable = "ETCD_LOG_LEVEL=debug\n"

// unitWithEnvironmentFile returns a unit with this option in its third line, and the path of DIR/sub/etcd.env.
// DIR becomes the working directory, in which a relative path would find that file.
func unitWithEnvironmentFile(t *testing.T, option string) (unit, file string) {
	unit = unitWithFiles(t, map[string]string{
		"sample.service": "[Service]\nEnvironment=ETCD_DATA_DIR=DIR/data\nEnvironmentFile=" + option + "\nExecStart=DIR/etcd\n",
		"sub/etcd.env":   debugVariable,
	})
	t.Chdir(filepath.Dir(unit))
	return unit, filepath.Join(filepath.Dir(unit), "sub/etcd.env")
}

func TestEnvironmentFileThatSystemdIgnoresIsReportedAndNeitherReadNorWritten(t *testing.T) {
	for option, refusesAdd := range map[string]bool{
		`"DIR/sub/etcd.env"`:      true,
		`'DIR/sub/etcd.env'`:      true,
		`"-DIR/sub/etcd.env"`:     true,
		"sub/etcd.env":            true,
		`-"DIR/sub/etcd.env"`:     false,
		"-sub/etcd.env":           false,
		"DIR/sub/../sub/etcd.env": false,
	} {
		t.Run(option, func(t *testing.T) {
			unit, file := unitWithEnvironmentFile(t, option)
			reading, err := ReadUnit(os.DirFS("/"), unit)
			require.NoError(t, err)
			require.Len(t, reading.Unplaced, 1)
			assert.Equal(t, ignoredByPath, reading.Unplaced[0].Why)
			assert.Equal(t, 3, reading.Unplaced[0].Line)
			assert.Empty(t, reading.Spec.Unit.EnvironmentFile)
			assert.Empty(t, reading.Spec.Settings["log-level"])

			config, err := ExistingUnit(t.Context(), unit, new(systemctl).run)
			require.NoError(t, err)
			assertMismatch(t, config, ignoredByPath, refusesAdd) // also starts the member
			assert.Contains(t, read(t, unit), twoMembers)
			assert.Equal(t, debugVariable, read(t, file))
		})
	}
}

func TestEnvironmentFileThatSystemdReadsGetsSettingsWithoutWarning(t *testing.T) {
	for _, option := range []string{
		"DIR/sub/etcd.env",
		"-DIR/sub/./etcd.env",
		"DIR/sub/etcd.env\nEnvironmentFile=-DIR/sub/a..b",
		"DIR/sub/etcd.env\nEnvironmentFile=-%E/missing/%N\nEnvironmentFile=-%S/missing",
	} {
		unit, file := unitWithEnvironmentFile(t, option)
		config, err := ExistingUnit(t.Context(), unit, new(systemctl).run)
		require.NoError(t, err)
		warned := warningsDuring(t, func(ctx context.Context) {
			require.NoError(t, config.MayAdd(ctx, joiner), option)
			require.NoError(t, config.Start(ctx, startOf(twoMembers)), option)
		})
		assert.NotContains(t, warned, "EnvironmentFile=", option)
		assert.Contains(t, read(t, file), twoMembers, option)
	}
}

func TestIgnoredEnvironmentFileInDropInOfRenderedUnitCausesWarning(t *testing.T) {
	unit := unitWithFiles(t, map[string]string{"sample.service.d/tls.conf": "[Service]\nEnvironmentFile=\"DIR/tls.env\"\n", "tls.env": ""})
	config := hookSpec(t).Systemd(unit, new(systemctl).run)
	assert.Contains(t, warningsDuring(t, func(ctx context.Context) { require.NoError(t, config.MayAdd(ctx, joiner)) }), ignoredByPath)
}
