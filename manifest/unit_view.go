package manifest

import (
	"cmp"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
)

// maxPath is Linux's limit for the length of a path.
const maxPath = 4096

// A unitView is the file system as systemd shows it to etcd. Nil is the host's own file system.
type unitView struct {
	root   fs.FS             // the host's files
	mounts []unitMount       // their targets are distinct and have no symbolic links
	links  map[string]string // the symbolic links that systemd creates at the start, on the host and for etcd
}

// A unitMount is a file or directory that systemd mounts only for the service.
type unitMount struct {
	option string // the cause, such as "BindPaths"
	target string // the path for etcd
	source string // the host's path; "" if there is none, or if only systemd knows it

	temporary bool // the content is lost when the service stops
	readOnly  bool // set only for a temporary file system
}

func (m unitMount) at() string { return m.target }

// onHost returns the host's path for the path p below the target; "" if it is unknown.
func (m unitMount) onHost(p string) string {
	return only(m.source != "", path.Join(m.source, strings.TrimPrefix(p, m.target)))
}

// mount applies the mounts like systemd: outer ones first.
func (v *unitView) mount(mounts []unitMount) {
	slices.SortStableFunc(mounts, func(a, b unitMount) int { return strings.Compare(a.target, b.target) })
	for _, m := range mounts {
		m.target = v.resolve(m.target)
		switch i := slices.IndexFunc(v.mounts, func(other unitMount) bool { return other.target == m.target }); {
		case i < 0:
			v.mounts = append(v.mounts, m)
		case !v.sameOnHost(v.mounts[i].source, m.source): // systemd does not define which one it uses
			v.mounts[i].source = ""
			v.mounts[i].temporary = v.mounts[i].temporary && m.temporary
		}
	}
}

// sameOnHost reports whether two paths of the host are known, and lead to the same file after the start.
func (v *unitView) sameOnHost(a, b string) bool {
	host := unitView{root: v.root, links: v.links}
	return a != "" && b != "" && host.resolve(a) == host.resolve(b)
}

// resolve follows the symbolic links in p as etcd sees them.
func (v *unitView) resolve(p string) string {
	return "/" + followLinks(p, func(name string) (string, error) {
		name = "/" + name
		if target, planned := v.links[name]; planned {
			return target, nil
		}
		if m := innermost(v.mounts, name); m != nil {
			if m.source == "" || m.target == name {
				return "", fs.ErrInvalid
			}
			name = m.onHost(name)
		}
		return fs.ReadLink(v.root, inRoot(name))
	})
}

// onHost returns the host's path for the path p of etcd, or the reason why it is unknown.
func (v *unitView) onHost(p string) (string, error) {
	if v == nil || !path.IsAbs(p) || len(p) > maxPath {
		return p, nil
	}
	resolved := v.resolve(p)
	if m := innermost(v.mounts, resolved); m != nil {
		if m.source == "" {
			return "", unknownPathError{p, m.option}
		}
		resolved = m.onHost(resolved)
		if _, err := fs.Stat(v.root, cmp.Or(inRoot(m.source), ".")); err != nil && v.sameOnHost(resolved, p) {
			return p, nil // the first start creates both paths
		}
	}
	if realPath(v.root, resolved) == realPath(v.root, p) {
		return p, nil
	}
	return resolved, nil
}

type unknownPathError struct{ path, option string }

func (e unknownPathError) Error() string {
	return fmt.Sprintf("the host's path for %s is unknown, because it depends on %s= of the unit", e.path, e.option)
}

// dataDir returns etcd's data directory d with the host's paths. After an error the result is zero.
func (v *unitView) dataDir(d DataDir) (onHost DataDir, err error) {
	if v == nil || d.Dir == "" {
		return d, nil
	}
	if onHost.Dir, err = v.onHost(d.Dir); err != nil {
		return DataDir{}, err
	}
	if onHost.WALDir, err = v.onHost(d.WALDir); err != nil {
		return DataDir{}, err
	}
	for _, part := range []string{"member/wal", "member/snap/db"} {
		actual, err := v.onHost(path.Join(d.Dir, part))
		if err != nil {
			return DataDir{}, err
		}
		if len(actual) <= maxPath && !v.sameOnHost(actual, path.Join(onHost.Dir, part)) {
			return DataDir{}, fmt.Errorf("the host has no directory with all of %s, because the unit takes %s from %s", d.Dir, part, actual)
		}
	}
	return onHost, nil
}

// discards reports whether a stop of the service deletes both the log and the database of etcd's data directory d.
func (v *unitView) discards(d DataDir) bool {
	isTemporary := func(p string) bool {
		if len(p) > maxPath {
			return false
		}
		m := innermost(v.mounts, v.resolve(p))
		return m != nil && m.temporary
	}
	return isTemporary(cmp.Or(d.WALDir, path.Join(d.Dir, "member/wal"))) && isTemporary(path.Join(d.Dir, "member/snap/db"))
}
