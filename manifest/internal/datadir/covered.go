package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/etcdjoin/etcdjoin/manifest/internal/fspath"
)

// Covered is the data that a mount hides at the paths of a [Dir]. etcd starts on it if that mount is late or fails.
type Covered struct {
	Dir          // its paths are valid only during the visit; a part outside the mount is the visible one
	Mount string // the mount point
	// SharesDatabase is true if the mount hides only the write-ahead log.
	SharesDatabase bool

	below string // the path under which the mount point shows its own content
}

// ownStorage lists the file systems that never show the files below their mount point. An overlay or a FUSE
// program can do that, so the hidden files may be the data in use.
var ownStorage = strings.Fields("btrfs ceph ext2 ext3 ext4 f2fs nfs nfs4 tmpfs xfs zfs")

// VisitCovered calls visit for each mount that hides another write-ahead log than that of d. It finds none
// unless this process may clone a mount, which needs Linux 5.2, CAP_SYS_ADMIN and no seccomp filter.
func (d Dir) VisitCovered(visit func(Covered) error) error {
	data, dataErr := realPath(d.Dir)
	log, logErr := realPath(d.walDir())
	if d.Dir == "" || dataErr != nil || logErr != nil {
		return nil //nolint:nilerr // without a log, there is no data to protect
	}
	visible := Dir{Dir: data, WALDir: log}
	all := mounts()
	var errs []error
	for _, m := range all {
		bindsParent := slices.ContainsFunc(all, func(p mount) bool { return p.id == m.parent && p.device == m.device })
		holdsParts := m.point != visible.memberDir() && within(filepath.Dir(log), m.point) // Archive could rename them
		if m.point != "/" && holdsParts && (bindsParent || slices.Contains(ownStorage, m.fileSystem)) {
			errs = append(errs, visible.visitBelow(m.point, visit))
		}
	}
	return errors.Join(errs...)
}

func (d Dir) visitBelow(point string, visit func(Covered) error) error {
	parent, release := withoutMounts(filepath.Dir(point))
	if parent == "" {
		return nil
	}
	defer release()
	c := Covered{Mount: point, below: filepath.Join(parent, filepath.Base(point))}
	c.Dir = Dir{Dir: c.hidden(d.Dir), WALDir: c.hidden(d.WALDir), Release: d.Release}
	c.SharesDatabase = fspath.SameFile(c.Database(), d.Database())
	if _, err := os.Stat(c.WALDir); err != nil || fspath.SameFile(c.WALDir, d.WALDir) { // a directory can be mounted on itself
		return nil //nolint:nilerr // the mount hides no log
	}
	return visit(c)
}

// hidden returns the path of the file that the mount hides at path, or path itself if that is outside the mount.
func (c Covered) hidden(path string) string {
	if !within(path, c.Mount) {
		return path
	}
	return c.below + strings.TrimPrefix(path, c.Mount)
}

// Archive renames the hidden parts of the data, like [Dir.Archive]. The caller has checked that no server uses them.
func (c Covered) Archive() error {
	if c.SharesDatabase {
		return renameAll([]string{c.WALDir})
	}
	return renameAll(slices.DeleteFunc(c.parts(), func(path string) bool { return !within(path, c.below) }))
}
