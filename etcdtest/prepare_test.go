package etcdtest

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestPrepareStopCancelsBuildAndCleansUp(t *testing.T) {
	cache := t.TempDir()
	t.Setenv("XDG_CACHE_HOME", cache) // so that nothing is built yet
	assert.False(t, built("3.7.5"))
	assert.False(t, built("3.6.99"), "an unknown release must not count as built")
	Prepare("3.6.99", "3.7.5")()
	assert.False(t, built("3.7.5"))
	left, err := filepath.Glob(filepath.Join(cache, "etcdjoin", "servers", ".build-*"))
	assert.NoError(t, err)
	assert.Empty(t, left, "a cancelled build must leave no files")
}
