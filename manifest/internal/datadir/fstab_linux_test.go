package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// missingMountWith returns the result of MissingMount for data in DIR/my disk/etcd, with the mount point relative to DIR.
func missingMountWith(t *testing.T, fstab string) string {
	dir, err := filepath.EvalSymlinks(t.TempDir())
	require.NoError(t, err)
	d := Dir{Dir: dir + "/my disk/etcd"}
	require.NoError(t, errors.Join(os.MkdirAll(d.walDir(), 0o700), os.Mkdir(dir+"/my", 0o700), os.Symlink("my disk", dir+"/link")))
	former := Fstab
	defer func() { Fstab = former }()
	Fstab = dir + "/fstab"
	require.NoError(t, os.WriteFile(Fstab, []byte(strings.ReplaceAll(fstab, "DIR", dir)), 0o600))
	return strings.TrimPrefix(d.MissingMount(), dir)
}

func TestMountIsMissingOnlyIfBootMountsItOverData(t *testing.T) {
	for fstab, want := range map[string]string{
		`/dev/b DIR/my\040disk ext4 nofail 0 2`:                 "/my disk",
		"# data\r\n\r\n  /dev/b\tDIR/link/etcd/  xfs\r\n":       "/my disk/etcd",
		"/dev/b DIR/link ext4 nofail,noauto 0 2\n":              "",
		"/dev/b DIR/link ext4 noauto\r\n":                       "",
		"#/dev/b DIR/link ext4 defaults\n":                      "",
		"/dev/a DIR/missing ext4\n/dev/b DIR/link ext4\n":       "/my disk",
		"/dev/b DIR/my ext4 defaults\n":                         "",
		"/dev/b DIR/missing ext4 defaults\n":                    "",
		"/dev/a / ext4 defaults\n/dev/c none swap sw\n/dev/b\n": "",
	} {
		assert.Equal(t, want, missingMountWith(t, fstab), fstab)
	}
}

func FuzzMissingMountIsAbsolutePath(f *testing.F) {
	f.Add("/dev/b DIR/link ext4 nofail 0 2\n# a\n")
	f.Fuzz(func(t *testing.T, fstab string) {
		assert.Regexp(t, "^(/|$)", missingMountWith(t, fstab))
	})
}
