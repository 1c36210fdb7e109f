package recovery_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRebuildRestoresCopyOfDatabaseAndIdentifiesItByContent(t *testing.T) {
	t.Parallel()
	const backUp = `cp "$DATA_DIR/member/snap/db" "$SNAPSHOT"`
	s := newSite(t, toolsRelease, "", 1)
	h := s.hosts[0]
	restore := h.rebuildArgs("--yes", "--snapshot", s.snapshot())
	h.stop()
	h.run(backUp + `; head -c 16384 "$SNAPSHOT" >"$SNAPSHOT.short"`)
	h.reinstall()
	h.expectRefusal(2, "truncated", h.rebuildArgs("--yes", "--snapshot", s.snapshot()+".short"))
	h.expect(0, "is serving", restore)
	s.write(10, h)
	h.expect(0, "has already created", restore)

	h.stop()
	require.NoError(t, os.Truncate(s.snapshot(), 10000))
	h.expectRefusal(2, "truncated", restore)
	h.run(backUp)
	h.expect(0, "is serving", restore)
	require.NoError(t, os.Remove(s.snapshot()))
	h.expect(0, "has already created", restore)

	archivedKeys := s.keys
	s.write(10, h)
	h.stop()
	h.expect(0, "is serving", h.rebuildArgs("--yes", "--snapshot", filepath.Join(h.archives()[0], "snap", "db")))
	s.keys = archivedKeys
	s.requireHealthy()
}
