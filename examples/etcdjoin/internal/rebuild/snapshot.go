package rebuild

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/etcdjoin/etcdjoin/examples/etcdjoin/internal/exitcode"
	"github.com/etcdjoin/etcdjoin/internal/hostfile"
)

// readSnapshot reads the file of --snapshot: a saved snapshot, a copy of a member's database, or the host's own database.
func (r *rebuild) readSnapshot(replaced hostfile.Database) (s source, err error) {
	s = source{path: r.snapshot, replaced: replaced}
	if r.paths.inWorkDir(s.path) {
		return s, exitcode.Misuse(errors.New("--snapshot is in a directory that the rebuild deletes"),
			fmt.Sprintf("move %s to another directory", s.path))
	}
	s.checksum, s.saved, err = r.identifySnapshot()
	if err == nil {
		s.Database, err = r.file.ReadDatabase(s.path)
	}
	if err == nil && s.isCopy() {
		err = checkCopy(s.path)
	}
	if err != nil {
		return s, exitcode.Misuse(fmt.Errorf("--snapshot: %w", err),
			"pass a complete file from etcdctl snapshot save, or a complete copy of member/snap/db")
	}
	return s, nil
}

func (s source) isCopy() bool { return s.checksum != "" && !s.saved }

// checkCopy reads all keys, because a copy of a database has no checksum that would show damage.
func checkCopy(path string) error {
	if isLocked(path) {
		return fmt.Errorf("a running process uses %s", path)
	}
	_, err := countKeys(path)
	return err
}

// identifySnapshot returns the fields checksum and saved of a [source]. The host's own database is identified
// by its place, because the rebuild replaces its content.
func (r *rebuild) identifySnapshot() (checksum string, saved bool, err error) {
	if r.snapshot == "" || r.paths.isDatabase(r.snapshot) {
		return "", false, nil
	}
	return checksumOf(r.snapshot)
}

// snapshotHasChanged reports whether the path of --snapshot has other content than the record names. It is
// false for a missing file, because a snapshot may be deleted after its restore.
func (r *rebuild) snapshotHasChanged() bool {
	checksum, _, err := r.identifySnapshot()
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist)
	}
	return checksum != r.record.Checksum
}

// isDatabase reports whether path leads to the database in place. A hard link in another directory counts as a copy.
func (l layout) isDatabase(path string) bool {
	path, err := filepath.EvalSymlinks(path)
	return err == nil && isSameFile(path, l.database()) && isSameFile(filepath.Dir(path), filepath.Dir(l.database()))
}

// inWorkDir reports whether [layout.removeWorkDirs] would delete the file at path.
func (l layout) inWorkDir(path string) bool {
	path, _ = filepath.EvalSymlinks(path) // "" for a missing file
	return slices.ContainsFunc(l.parts(), func(p part) bool {
		dir, err := filepath.EvalSymlinks(p.workDir())
		return err == nil && strings.HasPrefix(path, dir+string(filepath.Separator))
	})
}

func isSameFile(a, b string) bool {
	infoA, _ := os.Stat(a)
	infoB, _ := os.Stat(b)
	return os.SameFile(infoA, infoB)
}

// checksumOf returns the SHA-256 of the database in a file. saved is true if the file ends with that checksum.
func checksumOf(path string) (checksum string, saved bool, err error) {
	info, err := os.Stat(path)
	if err != nil {
		return "", false, err
	}
	if !info.Mode().IsRegular() {
		return "", false, fmt.Errorf("%s is not a regular file", path)
	}
	const sector = 512 // the size of a database is a multiple of it
	stored := make([]byte, info.Size()%sector)
	saved = len(stored) == sha256.Size
	if !saved && len(stored) > 0 {
		return "", false, fmt.Errorf("%s is truncated, compressed or another kind of file", path)
	}
	file, err := os.Open(path)
	if err != nil {
		return "", false, err
	}
	defer file.Close()
	computed := sha256.New()
	if _, err := io.CopyN(computed, file, info.Size()-int64(len(stored))); err != nil {
		return "", false, err
	}
	if _, err := io.ReadFull(file, stored); err != nil {
		return "", false, err
	}
	if saved && !bytes.Equal(stored, computed.Sum(nil)) {
		return "", false, fmt.Errorf("%s has a wrong checksum", path)
	}
	return hex.EncodeToString(computed.Sum(nil)), saved, nil
}
