package access

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// publicDir returns a new directory that all users can search.
func publicDir(t *testing.T) string {
	dir := t.TempDir()
	require.NoError(t, os.Chmod(filepath.Dir(dir), 0o755))
	require.NoError(t, os.Chmod(dir, 0o755))
	var system syscall.Statfs_t
	require.NoError(t, syscall.Statfs(dir, &system))
	if !slices.Contains(obeysMode, uint32(system.Type)) || CheckRead(dir, os.Getuid()+1) != nil {
		t.Skip("the temporary directory is private, or on another file system")
	}
	return dir
}

func TestCheckReadFailsOnlyIfNoGroupOrACLCanAllowIt(t *testing.T) {
	other := os.Getuid() + 1
	for name, tc := range map[string]struct {
		dir, file fs.FileMode
		uid       int
		fault     string
	}{
		"private file":         {0o755, 0o600, other, "key has the owner"},
		"private directory":    {0o700, 0o644, other, "pki has the owner"},
		"group may only write": {0o755, 0o620, other, "mode 0620"},
		"group may read":       {0o750, 0o640, other, ""},
		"all may read":         {0o701, 0o604, other, ""},
		"owner":                {0o700, 0o400, os.Getuid(), ""},
		"root":                 {0o700, 0o000, 0, ""},
	} {
		t.Run(name, func(t *testing.T) {
			top := publicDir(t)
			dir, link := filepath.Join(top, "pki"), filepath.Join(top, "link")
			key := filepath.Join(dir, "key")
			require.NoError(t, os.Mkdir(dir, 0o700))
			require.NoError(t, os.WriteFile(key, nil, 0o600))
			require.NoError(t, os.Symlink(key, link))
			require.NoError(t, os.Chmod(key, tc.file))
			require.NoError(t, os.Chmod(dir, tc.dir))
			for _, path := range []string{key, link} {
				if err := CheckRead(path, tc.uid); tc.fault == "" {
					assert.NoError(t, err)
				} else {
					assert.ErrorContains(t, err, tc.fault)
				}
			}
			assert.NoError(t, CheckRead(key+".missing", tc.uid))
		})
	}
}

func TestProgramMayGainRightsIfItIsSetuidOrMissing(t *testing.T) {
	program := filepath.Join(t.TempDir(), "etcd")
	assert.True(t, MayGainRights(program))
	require.NoError(t, os.WriteFile(program, nil, 0o700))
	assert.False(t, MayGainRights(program))
	require.NoError(t, os.Chmod(program, 0o700|fs.ModeSetuid))
	assert.True(t, MayGainRights(program))
}
