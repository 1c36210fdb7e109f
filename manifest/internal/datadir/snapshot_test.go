package datadir

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSnapshotBytesReturnsSizeOfSnapshotBeingReceived(t *testing.T) {
	dir := Dir{Dir: t.TempDir()}
	require.NoError(t, os.MkdirAll(dir.snapDir(), 0o700))
	for _, file := range []struct {
		name       string
		age        time.Duration
		size, want int64
	}{{"db", 0, 90, 0}, {"tmp1", time.Hour, 80, 0}, {"tmp3", time.Second, 70, 70}, {"tmp2", 0, 5, 5}} {
		path := filepath.Join(dir.snapDir(), file.name)
		require.NoError(t, os.WriteFile(path, make([]byte, file.size), 0o600))
		require.NoError(t, os.Chtimes(path, time.Time{}, time.Now().Add(-file.age)))
		size, err := dir.SnapshotBytes(t.Context())
		require.NoError(t, err)
		require.Equal(t, file.want, size, file.name)
	}
}
