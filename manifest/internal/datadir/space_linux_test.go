package datadir

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestBlocksAreCountedInFragmentSizeIfFileSystemReportsIt(t *testing.T) {
	assert.EqualValues(t, 4096, blockSize(&syscall.Statfs_t{Bsize: 1 << 20, Frsize: 4096}))
	assert.EqualValues(t, 512, blockSize(&syscall.Statfs_t{Bsize: 512}))
}
