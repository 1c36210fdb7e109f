package datadir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestAccessFailsOnlyIfItEntersMountThatLeadsToNoNeededFile(t *testing.T) {
	dir, err := filepath.EvalSymlinks(t.TempDir())
	require.NoError(t, err)
	all := []mount{{point: "/"}, {point: dir}}
	for _, name := range []string{"data", "log", "links", "units", "backup"} {
		require.NoError(t, os.MkdirAll(filepath.Join(dir, name, "sub"), 0o700))
		all = append(all, mount{point: filepath.Join(dir, name)})
	}
	require.NoError(t, errors.Join(os.Symlink("../data", dir+"/links/data"), os.Symlink("backup", dir+"/link"), os.Symlink("backup/../log", dir+"/detour")))
	root := Dir{Dir: dir + "/links/data", WALDir: dir + "/log/wal"}.withoutUnrelated(all, dir[1:]+"/units/etcd.service")

	for name, want := range map[string]struct{ target, entry error }{
		"data/sub": {}, "log/sub": {}, "links/sub": {}, "links/data": {}, "units/sub": {},
		"backup":     {errOmitted, errOmitted},
		"backup/sub": {errOmitted, errOmitted},
		"link":       {target: errOmitted},
		"link/sub":   {errOmitted, errOmitted},
		"detour":     {target: errOmitted},
	} {
		path := dir[1:] + "/" + name
		_, err := fs.Stat(root, path)
		assert.ErrorIs(t, err, want.target, name)
		_, err = fs.ReadDir(root, path)
		assert.ErrorIs(t, err, want.target, name)
		_, err = fs.Lstat(root, path)
		assert.ErrorIs(t, err, want.entry, name)
		_, err = fs.ReadLink(root, path)
		assert.Equal(t, want.entry != nil, errors.Is(err, errOmitted), name)
		_, err = fs.ReadFile(root, path)
		assert.Equal(t, want.target != nil, errors.Is(err, errOmitted), name)
	}
}
