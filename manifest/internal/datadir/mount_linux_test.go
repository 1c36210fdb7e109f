package datadir

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestCheckArchiveRefusesWALDirThatIsMountPoint(t *testing.T) {
	d := Dir{Dir: t.TempDir(), WALDir: t.TempDir()}
	require.NoError(t, os.MkdirAll(d.snapDir(), 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(d.snapDir(), "1.snap"), nil, 0o600))
	require.NoError(t, d.CheckArchive())
	d.WALDir = "/proc"
	assert.ErrorIs(t, d.CheckArchive(), errMountPoint)
}
