package atomicfile

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFileIsOutdatedIfAnotherCallRemovesItBeforeComparison(t *testing.T) {
	path := filepath.Join(t.TempDir(), "marker")
	require.NoError(t, os.WriteFile(path, nil, Mode))
	f, err := plan(path, nil, Mode)
	require.NoError(t, err)
	require.NoError(t, Remove(path))

	same, err := f.upToDate()
	require.NoError(t, err)
	require.False(t, same)
}
