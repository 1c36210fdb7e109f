package datadir

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/etcdjoin/etcdjoin/manifest/internal/fspath"
)

// A mount whose server is down blocks each access, even a stat of its mount point. So a check that follows
// the paths of other programs must stay out of the mounts that etcd does not need.

// remoteTypes lists the prefixes of the types of file systems that depend on a server or a daemon.
var remoteTypes = strings.Fields("9p afs autofs beegfs ceph cifs fuse gpfs lustre nfs smb virtiofs")

func (m mount) isRemote() bool {
	return slices.ContainsFunc(remoteTypes, func(prefix string) bool { return strings.HasPrefix(m.fileSystem, prefix) })
}

// WithoutRemoteMounts returns the host's root directory, in which an access fails at once if it would enter a mount that
// depends on a server, such as NFS. It keeps the mounts that lead to the data, or to one of the needed paths from that root.
func (d Dir) WithoutRemoteMounts(needed ...string) fs.FS {
	remote := slices.DeleteFunc(mounts(), func(m mount) bool { return !m.isRemote() })
	return d.withoutUnrelated(remote, needed...)
}

// withoutUnrelated is WithoutRemoteMounts for the given mounts.
func (d Dir) withoutUnrelated(candidates []mount, needed ...string) fs.FS {
	root := partialRoot{os.DirFS("/"), map[string]bool{}}
	for _, m := range candidates {
		root.omitted[fspath.InRoot(m.point)] = true
	}
	if d.Dir != "" {
		log, _ := filepath.Abs(d.walDir()) // without a working directory, a relative path leads nowhere
		database, _ := filepath.Abs(d.Database())
		needed = slices.Concat(needed, []string{filepath.ToSlash(log), filepath.ToSlash(database)})
	}
	for _, file := range needed {
		fspath.FollowLinks(file, func(name string) (string, error) {
			delete(root.omitted, name)
			return fs.ReadLink(root.host, name)
		})
	}
	delete(root.omitted, "") // the root directory leads to every file
	return root
}

// A partialRoot is the host's root directory without some mounts.
type partialRoot struct {
	host    fs.FS
	omitted map[string]bool // the mount points, without a leading slash
}

var errOmitted = errors.New("it is on a mount that does not lead to etcd's data")

func (r partialRoot) Open(name string) (fs.File, error) {
	return access(r, name, r.reaches(name), fs.FS.Open)
}

func (r partialRoot) Stat(name string) (fs.FileInfo, error) {
	return access(r, name, r.reaches(name), fs.Stat)
}

func (r partialRoot) ReadDir(name string) ([]fs.DirEntry, error) {
	return access(r, name, r.reaches(name), fs.ReadDir)
}

func (r partialRoot) Lstat(name string) (fs.FileInfo, error) {
	return access(r, name, r.reachesEntry(name), fs.Lstat)
}

func (r partialRoot) ReadLink(name string) (string, error) {
	return access(r, name, r.reachesEntry(name), fs.ReadLink)
}

func access[T any](r partialRoot, name string, reachable bool, f func(fs.FS, string) (T, error)) (none T, _ error) {
	if !reachable {
		return none, &fs.PathError{Op: "access", Path: name, Err: errOmitted}
	}
	return f(r.host, name)
}

// reaches reports whether name, with all its links, stays out of the omitted mounts.
func (r partialRoot) reaches(name string) bool {
	_, ok := r.resolve(name)
	return ok
}

// reachesEntry is reaches for an access that does not follow a link at the end of name.
func (r partialRoot) reachesEntry(name string) bool {
	dir, ok := r.resolve(path.Dir(name))
	return ok && !r.omitted[path.Join(dir, path.Base(name))]
}

// resolve follows the links in name. If it arrives at an omitted mount, it stops reading, and ok is false.
func (r partialRoot) resolve(name string) (resolved string, ok bool) {
	ok = true
	resolved = fspath.FollowLinks(name, func(part string) (string, error) {
		ok = ok && !r.omitted[part]
		return access(r, part, ok, fs.ReadLink)
	})
	return resolved, ok
}
