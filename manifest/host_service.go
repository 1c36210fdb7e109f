package manifest

import (
	"context"
	"errors"

	"github.com/etcdjoin/etcdjoin/internal/atomicfile"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
)

// A service lists the configuration files of one etcd process.
type service []managedFile

// start writes the files, if there are any, and calls run. It records a pending restart on disk before changing any
// file, so that the restart survives a crash.
func (s service) start(ctx context.Context, run func(ctx context.Context, restart bool) error) error {
	if len(s) == 0 {
		return run(ctx, false)
	}
	restart, err := s.markRestart()
	if err != nil {
		return err
	}
	if err := whileLocked(ctx, s[0].path, s.writeAll); err != nil { // waits for a running stop hook
		return err
	}
	if hostfile.Of[hostfile.Call](ctx).Previous != nil {
		// The voter has served with these files. With either marker, a boot after a failed run would apply the faulty Spec again.
		if err := errors.Join(atomicfile.Remove(untriedName(s[0].path)), atomicfile.Remove(s.restartMarker())); err != nil {
			return err
		}
	}
	if err := run(ctx, restart); err != nil {
		return err
	}
	return atomicfile.Remove(s.restartMarker())
}

// writeAll writes the files. The caller holds the lock of the first one.
func (s service) writeAll() error {
	for _, f := range s {
		if _, err := f.write(); err != nil {
			return err
		}
	}
	return nil
}

// checkWritable returns an error if writeAll would fail for lack of a permission or a directory.
func (s service) checkWritable() error {
	return errors.Join(mapped(s, func(f managedFile) error { return atomicfile.CheckWrite(f.path, f.mode) })...)
}

// markRestart reports whether a restart is needed, and records that on disk.
func (s service) markRestart() (bool, error) {
	restart, err := s.needsRestart()
	if restart {
		_, err = WriteFile(s.restartMarker(), nil)
	}
	return restart, err
}

// needsRestart reports whether a file will change, or an earlier call has left its restart pending.
func (s service) needsRestart() (bool, error) {
	for _, f := range s {
		if upToDate, err := f.upToDate(); !upToDate {
			return err == nil, err
		}
	}
	marker, err := atomicfile.Stat(s.restartMarker())
	return marker != nil, err
}

// restartMarker returns the path of the marker file for a pending restart.
func (s service) restartMarker() string { return restartName(s[0].path) }

// writeAndReload changes the files of a running service, whose main file is path. It records the reload on disk
// first, so that the reload survives a crash. Without files, it performs only a pending reload.
func (s service) writeAndReload(ctx context.Context, path string, reload func(context.Context) error) error {
	marker := reloadName(path)
	if len(s) > 0 {
		if _, err := WriteFile(marker, nil); err != nil {
			return err
		}
	}
	if pending, err := atomicfile.Stat(marker); pending == nil {
		return err
	}
	if err := s.writeAll(); err != nil {
		return err
	}
	if err := reload(ctx); err != nil {
		return err
	}
	return atomicfile.Remove(marker)
}
