package manifest

import (
	"context"
	"errors"

	"github.com/etcdjoin/etcdjoin/internal/atomicfile"
	"github.com/etcdjoin/etcdjoin/member"
)

// ConfigFileStart returns a start hook for [member.Config]. The hook writes spec as a config file
// to path and calls run, which must start etcd with --config-file=path. etcd must be able to read a
// file that the caller owns, with mode 0600.
//
// If restart is true, the file has changed and run must restart a running etcd. Otherwise run only
// has to ensure that etcd runs. The hook returns an error from run. restart stays true until run
// succeeds, even across crashes: the file .NAME.restart beside path records it.
//
// The file is updated as described for [StaticPodStart]. As the stop hook, use your own function
// that stops etcd.
func ConfigFileStart(path string, spec Spec, run func(ctx context.Context, restart bool) error) func(context.Context, member.StartSpec) error {
	return spec.renderedAt(ConfigFile, path, run).start
}

// A service lists the configuration files of one etcd process.
type service []managedFile

// start writes the files and calls run. It records a pending restart on disk before changing any
// file, so that the restart survives a crash.
func (s service) start(ctx context.Context, run func(ctx context.Context, restart bool) error) error {
	restart, err := s.markRestart()
	if err != nil {
		return err
	}
	if err := whileLocked(ctx, s[0].path, s.writeAll); err != nil { // waits for a running stop hook
		return err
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
	for _, f := range s {
		upToDate, err := f.upToDate()
		if err != nil {
			return false, err
		}
		if !upToDate {
			_, err := WriteFile(s.restartMarker(), nil)
			return true, err
		}
	}
	marker, err := atomicfile.Stat(s.restartMarker())
	return marker != nil, err
}

// restartMarker returns the path of the marker file for a pending restart.
func (s service) restartMarker() string { return hiddenName(s[0].path, "restart") }
