package manifest

import (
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
	root   fs.FS       // the host's files
	mounts []unitMount // their targets are distinct and have no symbolic links
}

// A unitMount is a file or directory that systemd mounts only for the service.
type unitMount struct {
	option string // the cause, such as "BindPaths"
	target string // the path for etcd
	source string // the host's path; "" if there is none, or if only systemd knows it
}

func (m unitMount) at() string { return m.target }

// onHost returns the host's path for the path p below the target; "" if it is unknown.
func (m unitMount) onHost(p string) string {
	return only(m.source != "", path.Join(m.source, strings.TrimPrefix(p, m.target)))
}

// newUnitView applies the mounts like systemd: outer ones first.
func newUnitView(root fs.FS, mounts []unitMount) *unitView {
	if len(mounts) == 0 {
		return nil
	}
	v := &unitView{root: root}
	slices.SortStableFunc(mounts, func(a, b unitMount) int { return strings.Compare(a.target, b.target) })
	for _, m := range mounts {
		m.target = v.resolve(m.target)
		switch i := slices.IndexFunc(v.mounts, func(other unitMount) bool { return other.target == m.target }); {
		case i < 0:
			v.mounts = append(v.mounts, m)
		case v.mounts[i].source != m.source: // systemd does not define which one it uses
			v.mounts[i].source = ""
		}
	}
	return v
}

// resolve follows the symbolic links in p as etcd sees them.
func (v *unitView) resolve(p string) string {
	return "/" + followLinks(p, func(name string) (string, error) {
		name = "/" + name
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
		if len(actual) <= maxPath && realPath(v.root, actual) != realPath(v.root, path.Join(onHost.Dir, part)) {
			return DataDir{}, fmt.Errorf("the host has no directory with all of %s, because the unit takes %s from %s", d.Dir, part, actual)
		}
	}
	return onHost, nil
}
