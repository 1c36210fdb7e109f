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
		`/dev/null DIR/my\040disk ext4 nofail 0 2`:              "/my disk",
		"# data\r\n\r\n  /dev/b\tDIR/link/etcd/  xfs\r\n":       "/my disk/etcd",
		"/dev/b DIR/link ext4 nofail,noauto 0 2\n":              "",
		"/dev/b DIR/link ext4 noauto\r\n":                       "",
		"DIR/link DIR/link/ none bind,noexec\n":                 "",
		"#/dev/b DIR/link ext4 defaults\n":                      "",
		"/dev/a DIR/missing ext4\n/dev/b DIR/link ext4\n":       "/my disk",
		"/dev/b DIR/my ext4 defaults\n":                         "",
		"/dev/b DIR/missing ext4 defaults\n":                    "",
		"/dev/a / ext4 defaults\n/dev/c none swap sw\n/dev/b\n": "",
	} {
		assert.Equal(t, want, missingMountWith(t, fstab), fstab)
	}
}

func TestMountIsMissingAlthoughDataDirectoryDoesNotExist(t *testing.T) {
	dir, err := filepath.EvalSymlinks(t.TempDir())
	require.NoError(t, err)
	former := Fstab
	defer func() { Fstab = former }()
	Fstab = dir + "/fstab"
	require.NoError(t, errors.Join(os.WriteFile(Fstab, []byte("/dev/b "+dir+"/disk ext4\n"), 0o600), os.Symlink("disk/etcd", dir+"/link")))
	for _, d := range []Dir{{Dir: dir + "/disk/etcd"}, {Dir: dir + "/link"}, {Dir: dir + "/etcd", WALDir: dir + "/disk/wal"}} {
		assert.Equal(t, dir+"/disk", d.MissingMount(), d)
	}
	assert.Empty(t, Dir{Dir: dir + "/etcd"}.MissingMount())
}

func TestOptionalMountIsMissingOnlyIfItsDeviceMayExist(t *testing.T) {
	const bind = "DIR/my/etcd DIR/link none bind,nofail\n"
	for fstab, missing := range map[string]bool{
		"/dev/absent DIR/link ext4 defaults,nofail":                 false,
		"UUID=absent DIR/link ext4 nofail":                          false,
		"/dev/absent DIR/my ext4 nofail\n" + bind:                   false,
		"/dev/absent DIR/link ext4 defaults":                        true,
		"/dev/null DIR/link ext4 nofail":                            true,
		"/dev/null DIR/my ext4 nofail\n" + bind:                     true,
		"/dev/absent DIR/link ext4 nofail\n/dev/null DIR/link ext4": true,
		"server:/export DIR/link nfs nofail":                        true,
		bind:                                                        true, // systemd creates a missing source
	} {
		assert.Equal(t, missing, missingMountWith(t, fstab) != "", fstab)
	}
}

func TestTagOfDeviceHasPathOfUdev(t *testing.T) {
	for source, want := range map[string]string{
		"UUID=0a-1B":        "/dev/disk/by-uuid/0a-1B",
		`PARTUUID="0a-01"`:  "/dev/disk/by-partuuid/0a-01",
		"LABEL=my dätä/1":   `/dev/disk/by-label/my\x20dätä\x2f1`,
		"PARTLABEL=a=b":     "/dev/disk/by-partlabel/a=b",
		"ID=wwn-0x5000":     "/dev/disk/by-id/wwn-0x5000",
		"/dev/mapper/a=b":   "/dev/mapper/a=b",
		"user@id.ceph=/etc": "user@id.ceph=/etc",
	} {
		assert.Equal(t, want, devicePath(source))
	}
}

func FuzzMissingMountIsAbsolutePath(f *testing.F) {
	f.Add("/dev/b DIR/link ext4 nofail 0 2\n# a\n")
	f.Fuzz(func(t *testing.T, fstab string) {
		assert.Regexp(t, "^(/|$)", missingMountWith(t, fstab))
	})
}
