package podpatch_test

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/etcdjoin/etcdjoin/manifest/podpatch"
)

func TestDirRefusesPatchFileThatNeverEnds(t *testing.T) {
	for want, create := range map[string]func(path string) error{
		"is a named pipe":        func(path string) error { return syscall.Mkfifo(path, 0o600) },
		"is larger than 512 KiB": func(path string) error { return os.Symlink("/dev/zero", path) },
	} {
		path := filepath.Join(t.TempDir(), "etcd.yaml")
		require.NoError(t, create(path))
		_, err := podpatch.Dir(filepath.Dir(path))
		assert.ErrorContains(t, err, path+": "+want)
	}
}

func TestDirSkipsMaskedPatchAndPipeWithOtherName(t *testing.T) {
	dir := write(t, "etcd.yaml")
	require.NoError(t, os.Symlink(os.DevNull, filepath.Join(dir, "etcd0.yaml")))
	require.NoError(t, syscall.Mkfifo(filepath.Join(dir, "kube-apiserver.yaml"), 0o600))
	patches, err := podpatch.Dir(dir)
	require.NoError(t, err)
	assert.Len(t, patches, 1)
}
