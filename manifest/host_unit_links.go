package manifest

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path"
	"slices"
	"time"
)

// A unitLink is a symbolic link that gives a unit a name.
type unitLink struct{ path, target string }

// disable returns a hook that stops and disables the unit at unitFile. "systemctl disable" deletes
// all links to a unit, including the one without which a linked unit no longer exists. So the hook
// restores the links that "systemctl enable" would not create again.
func (run Runner) disable(unitFile string) func(context.Context) error {
	return func(ctx context.Context) error {
		unit, _ := findOnHost(unitFile)
		links := unit.ownLinks(os.DirFS("/"), hostPath(unitFile))
		if len(links) == 0 {
			return run.systemctl(ctx, "disable", "--now", unit.name())
		}
		err := run.systemctl(ctx, "disable", "--no-reload", unit.name())
		for _, link := range links { // also after an error, which may follow the deletion
			err = errors.Join(err, run.restore(ctx, link))
		}
		if err != nil {
			return err
		}
		if err := run.systemctl(ctx, "daemon-reload"); err != nil {
			return err
		}
		return run.systemctl(ctx, "stop", unit.name())
	}
}

// ownLinks returns the links to the unit that "systemctl enable" would not create again, so it omits those from
// Alias=. named is the caller's path of the unit, and is included if it is a link outside a .wants directory.
func (u installedUnit) ownLinks(root fs.FS, named string) (links []unitLink) {
	byInstall := u.installAliases(root)
	paths := []string{u.entry}
	if path.Ext(path.Dir(named)) != ".wants" {
		paths = append(paths, named)
	}
	for _, name := range u.aliases {
		if !slices.Contains(byInstall, name) {
			paths = append(paths, "etc/systemd/system/"+name)
		}
	}
	for _, link := range unique(paths) {
		if target, err := fs.ReadLink(root, link); err == nil {
			links = append(links, unitLink{"/" + link, target})
		}
	}
	return links
}

// restore creates a link again if it is missing, even if ctx has ended. Without the permission it
// uses "systemctl link", because run may have more rights than this process.
func (run Runner) restore(ctx context.Context, link unitLink) error {
	if _, err := os.Lstat(link.path); err == nil {
		return nil
	}
	err := os.Symlink(link.target, link.path)
	// "systemctl link" needs an absolute path, and gives the link the name of its target.
	systemctlCanLink := path.IsAbs(link.target) && path.Base(link.target) == path.Base(link.path)
	if errors.Is(err, fs.ErrPermission) && systemctlCanLink {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 30*time.Second)
		defer cancel()
		return run.systemctl(ctx, "link", link.target)
	}
	return err
}
