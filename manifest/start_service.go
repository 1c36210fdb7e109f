package manifest

import (
	"context"
	"path/filepath"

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
	return func(ctx context.Context, start member.StartSpec) error {
		data, err := spec.fileFor(ctx, ConfigFile, path, start)
		if err != nil {
			return err
		}
		return service{{path, data, fileMode}}.start(ctx, run)
	}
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
	if err := s.write(ctx); err != nil {
		return err
	}
	if err := run(ctx, restart); err != nil {
		return err
	}
	return atomicfile.Remove(s.restartMarker())
}

// write writes the files, after any stop hook that is running for them has returned.
func (s service) write(ctx context.Context) error {
	return whileLocked(ctx, s[0].path, func() error {
		for _, f := range s {
			if _, err := f.write(); err != nil {
				return err
			}
		}
		return nil
	})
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
func (s service) restartMarker() string {
	dir, name := filepath.Split(s[0].path)
	return filepath.Join(dir, "."+name+".restart")
}
