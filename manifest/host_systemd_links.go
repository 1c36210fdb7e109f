package manifest

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path"
	"time"

	"github.com/etcdjoin/etcdjoin/internal/hostfile"
	"github.com/etcdjoin/etcdjoin/manifest/internal/systemd"
)

// disable returns a hook that stops and disables the unit at unitFile. "systemctl disable" deletes
// all links to a unit, including the one without which a linked unit no longer exists. So the hook
// restores the links that "systemctl enable" would not create again.
func (run Runner) disable(unitFile string) func(context.Context) error {
	return func(ctx context.Context) error {
		unit, _ := findOnHost(unitFile)
		if hostfile.Of[hostfile.Call](ctx).InRestart { // systemd must start etcd after a power cut
			err := run.stopAlone(ctx, unit.Name())
			if err == nil {
				hostfile.ReportEnded(ctx)
			}
			return err
		}
		links := unit.OwnLinks(os.DirFS("/"), hostPath(unitFile))
		if len(links) == 0 {
			return run.systemctl(ctx, "disable", "--now", unit.Name())
		}
		err := run.systemctl(ctx, "disable", "--no-reload", unit.Name())
		for _, link := range links { // also after an error, which may follow the deletion
			err = errors.Join(err, run.restore(ctx, link))
		}
		if err != nil {
			return err
		}
		if err := run.systemctl(ctx, "daemon-reload"); err != nil {
			return err
		}
		return run.systemctl(ctx, "stop", unit.Name())
	}
}

// restore creates a link again if it is missing, even if ctx has ended. Without the permission it
// uses "systemctl link", because run may have more rights than this process.
func (run Runner) restore(ctx context.Context, link systemd.Link) error {
	if _, err := os.Lstat(link.Path); err == nil {
		return nil
	}
	err := os.Symlink(link.Target, link.Path)
	// "systemctl link" needs an absolute path, and gives the link the name of its target.
	systemctlCanLink := path.IsAbs(link.Target) && path.Base(link.Target) == path.Base(link.Path)
	if errors.Is(err, fs.ErrPermission) && systemctlCanLink {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 30*time.Second)
		defer cancel()
		return run.systemctl(ctx, "link", link.Target)
	}
	return err
}
