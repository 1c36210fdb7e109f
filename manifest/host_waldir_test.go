package manifest

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestMayAddWarnsIfPodMountsSharedParentOfWALDir(t *testing.T) {
	for dir, warns := range map[string]bool{"/var/lib/etcd-wal": true, "/srv/wal/": true, "/var/lib/etcd-wal/wal": false, "/fast/wal": false, "": false} {
		spec := hookSpec(t)
		spec.WALDir = dir
		for name, config := range hosts(t, spec) {
			warned := warningsDuring(t, func(ctx context.Context) { require.NoError(t, config.MayAdd(ctx, joiner)) })
			assert.Equal(t, warns && name == "static pod", strings.Contains(warned, "parent of wal-dir"), "%s: %s", name, dir)
		}
	}
}
