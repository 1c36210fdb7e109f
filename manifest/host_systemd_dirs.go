package manifest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/etcdjoin/etcdjoin/internal/atomicfile"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
)

// checkProgramAndOwner returns an error if this host lacks the program, the user or the group of u. The program counts
// only with the default Runner, because another Runner may start etcd in another way, as in a test.
func (u Unit) checkProgramAndOwner(run Runner) error {
	if _, err := exec.LookPath(cmp.Or(u.Program, defaultProgram)); err != nil && run.isDefault() {
		return err
	}
	_, _, err := u.owner()
	return err
}

// createDataDirs creates the missing directories in which etcd writes, for the unit's user. etcd
// creates WALDir by a rename, so it needs the parent. A failure is a warning, because a drop-in
// may create the user or the directory.
func (s Spec) createDataDirs(ctx context.Context) {
	d := s.dataDir()
	walParent := filepath.Dir(filepath.Clean(d.WALDir))
	dirs := filter([]string{filepath.Clean(d.Dir), walParent}, filepath.IsAbs)
	slices.Sort(dirs) // the outer one first, because a missing parent is created for this program's user
	for _, dir := range dirs {
		if err := s.Unit.createDir(dir); err != nil {
			hostfile.Warnf(ctx, "cannot create %s for etcd: %w", dir, err)
		}
	}
}

// createDir creates a private directory, unless it exists. It renames a finished directory, so that
// a crash leaves none with the wrong owner.
func (u Unit) createDir(dir string) error {
	if _, err := os.Lstat(dir); !errors.Is(err, os.ErrNotExist) {
		return nil
	}
	uid, gid, err := u.owner()
	if err != nil {
		return err
	}
	if err := createPublicDir(filepath.Dir(dir)); err != nil {
		return err
	}
	temporary, err := os.MkdirTemp(filepath.Dir(dir), "."+filepath.Base(dir))
	if err != nil {
		return err
	}
	defer os.Remove(temporary) //nolint:errcheck // it is gone after the rename
	if err := os.Lchown(temporary, uid, gid); err != nil {
		return err
	}
	if err := os.Rename(temporary, dir); err != nil {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(dir))
}

// createPublicDir creates dir and its missing parents with mode 0755, regardless of the umask,
// because etcd's user must pass through them.
func createPublicDir(dir string) error {
	parent := filepath.Dir(dir)
	if _, err := os.Stat(dir); !errors.Is(err, os.ErrNotExist) || parent == dir {
		return err
	}
	if err := createPublicDir(parent); err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	return errors.Join(os.Chmod(dir, 0o755), atomicfile.SyncDir(parent))
}

// owner returns the IDs of User and Group, which may be names or numbers; -1 for an unset one.
func (u Unit) owner() (uid, gid int, err error) {
	userID, groupID := cmp.Or(u.User, "-1"), cmp.Or(u.Group, "-1")
	if found, err := user.Lookup(u.User); err == nil {
		userID, groupID = found.Uid, cmp.Or(u.Group, found.Gid)
	}
	if found, err := user.LookupGroup(u.Group); err == nil {
		groupID = found.Gid
	}
	if uid, err = strconv.Atoi(userID); err != nil {
		return 0, 0, fmt.Errorf("this host has no user %s (Unit.User)", u.User)
	}
	if gid, err = strconv.Atoi(groupID); err != nil {
		return 0, 0, fmt.Errorf("this host has no group %s (Unit.Group)", u.Group)
	}
	return uid, gid, nil
}

// firstMissing returns the outermost missing directory of path, or path if its directory exists.
func firstMissing(path string) string {
	if _, err := os.Stat(filepath.Dir(path)); errors.Is(err, os.ErrNotExist) && filepath.Dir(path) != path {
		return firstMissing(filepath.Dir(path))
	}
	return path
}
