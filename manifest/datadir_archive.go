package manifest

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/etcdjoin/etcdjoin/cluster"
	"github.com/etcdjoin/etcdjoin/internal/atomicfile"
)

// ErrInUse is returned by [DataDir.Archive] if a process still uses the data.
var ErrInUse = errors.New("an etcd process still uses the data")

// Archive renames the data, so that etcd starts here as a new member. It never deletes or
// overwrites files, and the data stays on its file system. An empty directory (see
// [DataDir.Inspect]) is left unchanged.
//
// Dir/member becomes Dir/member-archived-TIME, which etcd ignores. A rename within Dir is atomic,
// needs no space, and also works if Dir is a mount point or a symbolic link. Dir keeps its owner
// and mode. A separate WALDir becomes WALDir-archived-TIME, because a starting etcd would delete an
// archive inside it.
//
// After an error or a crash, each directory is either unchanged or archived, and the next call
// completes the work. The log moves last, because only the log identifies the member.
//
// Stop the server first. If it still runs, Archive waits up to Release and then returns [ErrInUse].
// If the member directory or WALDir is a symbolic link, Archive fails before moving anything. It
// also fails if WALDir is a mount point, which etcd could not recreate either.
func (d DataDir) Archive(ctx context.Context) error {
	info, err := d.Inspect(ctx)
	if err != nil || info.Kind == cluster.DataEmpty {
		return err
	}
	if err := d.archive(ctx); err != nil {
		return fmt.Errorf("archive data directory %s: %w", d.Dir, err)
	}
	return nil
}

func (d DataDir) archive(ctx context.Context) error {
	parts := d.parts()
	for _, path := range parts {
		if err := refuseLink(path); err != nil {
			return err
		}
	}
	if err := d.awaitRelease(ctx); err != nil {
		return err
	}
	stamp := time.Now().UTC().Format("20060102T150405Z")
	for _, path := range parts {
		if err := renameToArchive(path, stamp); err != nil {
			return err
		}
	}
	return nil
}

// parts returns the directories to archive, in the order in which they are renamed.
func (d DataDir) parts() []string {
	if d.WALDir == "" || within(d.walDir(), d.memberDir()) {
		return []string{d.memberDir()}
	}
	return []string{d.memberDir(), d.walDir()}
}

func within(path, dir string) bool {
	rel, err := filepath.Rel(dir, path)
	return err == nil && rel != ".." && !strings.HasPrefix(rel, ".."+string(filepath.Separator))
}

var errLink = errors.New("it is a symbolic link, which etcd would recreate as a plain directory. Next: move the data by hand")

func refuseLink(path string) error {
	info, err := os.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil && info.Mode()&fs.ModeSymlink != 0 {
		return &fs.PathError{Op: "rename", Path: path, Err: errLink}
	}
	return err
}

// renameToArchive renames path and syncs its directory. A missing path counts as already archived.
func renameToArchive(path, stamp string) error {
	to, err := freeName(path + "-archived-" + stamp)
	if err != nil {
		return err
	}
	err = os.Rename(path, to)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(path))
}

// freeName returns name if it is unused, otherwise name with the first unused numeric suffix.
func freeName(name string) (string, error) {
	free := name
	for n := 2; ; n++ {
		_, err := os.Lstat(free)
		if errors.Is(err, fs.ErrNotExist) {
			return free, nil
		}
		if err != nil {
			return "", err
		}
		free = name + "-" + strconv.Itoa(n)
	}
}

// awaitRelease waits until the database is unlocked. etcd holds the lock for as long as it runs.
func (d DataDir) awaitRelease(ctx context.Context) error {
	release := d.Release
	if release == 0 {
		release = time.Minute
	}
	ctx, cancel := context.WithTimeoutCause(ctx, release, fmt.Errorf("%w after %v: stop it first", ErrInUse, release))
	defer cancel()
	for pause := 5 * time.Millisecond; locked(d.database()); pause = min(2*pause, time.Second) {
		select {
		case <-ctx.Done():
			return fmt.Errorf("%s is locked: %w", d.database(), context.Cause(ctx))
		case <-time.After(pause):
		}
	}
	return nil
}
